// Package kv stores the keys and values of the replicated state in Pebble. It is the only package that uses
// Pebble's database.
//
// A change reaches the disk in three steps. [State.Apply] puts it into a write buffer, where short-lived keys
// cancel out. A full buffer is spilled: written to Pebble's memtable as one batch, together with the applied
// index. A flush then writes the memtable to a table file. Pebble's own write-ahead log is off, so after a
// crash the state is exactly that of one earlier applied index. [State.AppliedIndex] returns it after [Open],
// and the caller replays the Raft log from there.
//
// Two optimizations are invisible to readers:
//
//   - A large value that is part of a log entry is not written again. The state hard-links the entry's log
//     segment into its own directory, where it is called a value file, and stores a reference into that file.
//   - Small values of keys with consecutive numbers share one Pebble value, called a run.
//
// Where to find things:
//
//   - state.go, batch.go, apply*.go, read.go and read_ahead.go: the main operations.
//   - buffer.go, blocks.go and spill.go: the write buffer. numbering.go and runs.go: runs.
//   - linker.go, reference.go, valuefiles.go and windows.go: storing and reading values in value files.
//   - cleaner.go, mover.go, compactor.go and spans.go: freeing disk space, driven by [State.Clean].
//   - tuning.go and the files named *_fs.go: Pebble's options, and how it writes and deletes files.
//   - scrub.go, verify.go, inspect_state.go and lost.go: finding corruption, and restoring corrupt values.
//
// The package starts goroutines to buffer large batches, to spill and to compact. Pebble starts others, and
// [State.Close] stops them all. docs/format/pebble.md describes the bytes.
package kv
