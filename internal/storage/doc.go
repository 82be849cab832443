// Package storage holds the errors and the description of corruption that all storage packages share.
//
// A node stores two things. The log holds Raft's entries and hard state, and is synced on every append. The
// state is the key-value data that results from applying the entries. It is flushed only now and then, so after
// a crash the node applies the end of the log again.
//
// Each of the packages below imports only those before it in this list:
//
//   - fsys: the file system interface, and durable operations on files.
//   - wal: the Raft log.
//   - kv: the replicated state, kept in Pebble.
//   - datadir: the data directory with its lock and identity, generations of log and state, and checkpoints.
//   - repair: the repair of a corrupt directory from its readable remains and from other nodes.
//
// None of them runs Raft, decodes commands, or knows what the state's keys and values mean.
//
// A failed write or sync is [ErrDisk]. It is final: the caller must exit, because the contents of the page
// cache are unknown after a failed sync. Corruption is [ErrCorrupt], and [LossOf] reports which data it
// affects.
package storage
