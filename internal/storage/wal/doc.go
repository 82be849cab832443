// Package wal is the Raft log on disk: a sequence of segment files that hold entries and hard states. It touches only
// its own directory, and learns everything else from a [Location]. It starts no goroutines.
//
// Invariants:
//
//   - If [Log.Append] returns nil, the data is on disk, unless [LogOptions.NoSync] is set.
//   - Corruption below the highest position that is known to have been synced is [storage.ErrCorrupt]. It is never
//     taken for the end of the log.
//   - The log holds every entry above the state's durable index, if the caller of [Log.Cut] passes no more than that.
//
// [Inspect] reads what is left of a corrupt log. docs/format/log.md describes the bytes.
package wal
