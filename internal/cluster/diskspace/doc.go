// Package diskspace watches the disk of a running node. A [Plan] states how much space the node needs in order
// to free space. A [Meter] measures the free space and manages the reserve files, and a [Watchdog] notices a
// write that does not return. Package replica reports the results to the cluster and acts on them.
package diskspace
