// Package recovery restores a node whose data directory is corrupt, with the help of the other nodes.
//
// While a [Recoverer] runs, the node does not vote, serve clients or take part in Raft, and it deletes nothing.
// It asks a leader for a confirmed checkpoint. If there is no leader and the node's vote and last entries are
// intact, it asks any node for the missing entries and state instead. [storage.Loss] describes what a node
// needs.
//
// Every node answers these queries through [Answer]. docs/format/peer.md describes their bytes.
package recovery
