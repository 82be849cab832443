// Package storagetest checks that a log or a state behaves as package replica expects. The tests run it on
// packages wal and kv, and on their in-memory counterparts in the simulator.
//
// A suite opens and crashes the implementation through a [Disk], and never touches files itself.
package storagetest

// Disk holds one log or state across restarts and crashes.
type Disk[T any] struct {
	// Open opens the log or state, which is empty at first. The previous one has been closed or has crashed.
	Open func() T
	// Crash simulates a power loss. The open log or state becomes unusable, and some or all unsynced data is
	// lost, as chosen by seed.
	Crash func(seed uint64)
}
