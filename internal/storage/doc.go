// Package storage holds what the parts of a node's storage share: their errors, and the description of corruption. The
// parts are the packages below it, each of which imports only those above it in this list:
//
//   - fsys: the file system interface, and durable operations on files.
//   - wal: the Raft log.
//   - kv: the replicated state, kept in Pebble.
//   - datadir: the data directory with its lock and identity, generations of log and state, and checkpoints.
//   - repair: the repair of a corrupt directory from what is left of it and from other nodes.
//
// None of them knows Raft's rules, commands, or what the keys and values of the state mean.
//
// A failed write or sync is [ErrDisk]. It is final: the caller ends the process, because the contents of the page cache
// are unknown after a failed sync.
package storage
