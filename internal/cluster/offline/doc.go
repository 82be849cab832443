// Package offline changes the data directory of a node that is not running, for the cases that a cluster cannot resolve
// by itself. [ForceNewCluster] continues alone after the majority is lost, and [SkipEntry] passes over an entry that
// crashes every node.
package offline
