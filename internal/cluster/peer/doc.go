// Package peer connects the nodes of a cluster. It authenticates peers in a handshake, sends checksummed frames
// (see docs/format/peer.md), and reports whether each peer is reachable. Raft messages and records are opaque
// bytes here. Package replica uses it, and implements [Handler].
//
// Every node dials every other node twice, and sends only on the connections that it has dialled. The urgent
// stream carries small messages that must not wait: heartbeats, votes, acknowledgements and notes, which are
// control messages outside Raft. The bulk stream carries log entries and records. Each stream preserves order.
// A broken stream is replaced by an empty one, so whatever was in flight is lost.
//
// Separate connections fetch checkpoints and carry queries ([Network.Fetch], [Source]), and let new nodes join
// ([Join]).
//
// Invariants:
//
//   - A Send method returns false if it cannot queue its message.
//   - A frame with a bad checksum or length closes its connection.
//   - At most 1 KiB is read as the first frame of a peer that has not been admitted yet.
//   - A node with another cluster, timeline, protocol version or list of initial voters is refused, and both
//     sides log why.
//   - New starts no goroutine. Run starts them all, and returns when they have exited.
package peer
