// Package storagetest checks that a log or a state behaves as package replica expects. The tests run it on packages wal
// and kv, and on their in-memory counterparts in the simulator.
//
// A suite opens, closes and crashes what it is given by a [Disk]; it knows nothing of files.
package storagetest

// Disk is one disk with one log or state on it.
type Disk[T any] struct {
	// Open opens what is on the disk; nothing at first. What was opened before was closed, or crashed.
	Open func() T
	// Crash is a loss of power: what was opened is dead, what was not synced is lost wholly or in part. seed decides which part.
	Crash func(seed uint64)
}
