// Package command defines the operations on the replicated state, their encoding in the Raft log, and their
// results.
//
// A client's gateway node is the node that accepted its connection. That node turns each operation into a
// [Command], and sends commands to the leader in a numbered [Record]. The leader packs records into a log
// entry, after an [EntryHeader] with its clocks. Every node applies the entry with package state, which returns
// an [Effect] for each reply or delivery. The gateway node passes these on to the client. The admin API and the
// leader propose commands too.
//
// Each command's type documents what it does, and which effect answers it. Most have a Request field, which the
// effect repeats so that the caller can match the two. To follow a message, read [SenderOpen] and [Send], then
// [LinkOpen], [Allow] and [Settle], and finally [Commit] and [Outcome].
//
// The encodings are replicated and stored, and docs/format/entry.md describes every byte. They may be extended
// only at a new feature level; see [LevelOf]. An unknown entry version or command kind stops the node, because
// skipping it would make the replicas differ.
//
// The package does no I/O, reads no clock, uses no randomness and starts no goroutine. It knows nothing of wire
// protocols, storage keys or Raft. Its values are not safe for concurrent modification.
package command
