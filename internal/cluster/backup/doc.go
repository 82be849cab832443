// Package backup writes, verifies and restores backups. A backup is a stream that holds a checkpoint of one
// node's state; docs/format/backup.md describes its bytes. Package node writes backups for the admin API, and
// package cli reads them. This package does not interpret the state's keys.
//
// Invariants:
//
//   - A backup is consistent. It holds the whole state as of exactly one log entry.
//   - A stream that is truncated, or has any bit changed, is rejected as a whole with [ErrCorrupt].
//   - A restored directory becomes usable only with the last write of the restore.
//   - A restored cluster starts a new timeline, so it knows no session of the old one (C1).
//   - Memory use is bounded, because the stream is processed one block at a time.
//
// A backup contains all messages and all password verifiers. Anyone who has it can read the messages and guess
// passwords offline.
package backup
