// Package kv stores the keys and values of the replicated state in Pebble, behind a buffer of recent changes. It is the
// only package that uses Pebble's database.
//
// After a crash the state is exactly that of one earlier applied index, which [State.AppliedIndex] returns after
// [Open]. The caller replays the log from there.
//
// A large value that is part of a log entry need not be written again. The state links the entry's segment into its own
// directory as a value file, and stores a reference. Readers never see references. [State.Clean] frees value files
// and the space of deleted keys.
//
// Small values of keys with consecutive numbers share one Pebble value, a run. Readers never see runs either.
//
// The package starts goroutines to write a full buffer and to compact. Pebble starts others, and [State.Close] stops
// them. [Inspect] reads what is left of a corrupt state. docs/format/pebble.md describes the bytes.
package kv
