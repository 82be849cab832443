// Package diskspace watches the disk of a running node. A [Meter] measures the free space and manages the reserve file,
// and a [Watchdog] notices a write that does not return. Package replica tells the cluster and acts on the results.
package diskspace
