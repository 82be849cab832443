// Package cli implements the commands of the oncemq binary. They run a node, the demo and the benchmarks, and
// operate a cluster through the admin API of any node.
//
// The package parses arguments, validates them, waits and prints. The exit status is 0 for success, 1 for a
// failure, 2 for wrong usage or a failed check, and 3 for a check that could not be run.
//
// Commands work with nodes from v0.9.0, and those for an upgrade with any node. Only cmd/oncemq calls this package.
package cli
