// Package offline changes the data directory of a stopped node, for the cases that a cluster cannot resolve by
// itself. [ForceNewCluster] lets one node continue alone after the majority is lost, and [SkipEntry] skips an
// entry that crashes every node.
package offline
