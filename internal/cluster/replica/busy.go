package replica

import (
	"sync/atomic"
	"time"
)

// The Raft, append and apply steps each use one core at a time. When one of them is busy all the time, the cluster has
// reached its highest rate, however many cores are idle. Only a Replica measures that, so a Stepper reads no clock.

// Busy is how long each serial step has been at work since Open, including its waits for a core.
type Busy struct {
	// Append leaves out the waits for the log's syncs. Those do not limit the rate, because all entries that arrive
	// during one sync share the next.
	Raft, Append, Apply time.Duration
}

// busyTime is the sum of one step's working times. One goroutine at a time adds to it, and any may read it.
type busyTime struct {
	nanos atomic.Int64
	idle  time.Duration // the part of the current run that is not work
}

// exclude leaves a wait out of the run that is in progress.
func (b *busyTime) exclude(waited time.Duration) { b.idle += waited }

// add counts a run of the step that has ended.
func (b *busyTime) add(took time.Duration) {
	b.nanos.Add(int64(max(0, took-b.idle)))
	b.idle = 0
}

func (b *busyTime) total() time.Duration { return time.Duration(b.nanos.Load()) }

// Busy returns the working times of the steps. None of them ever falls.
func (r *Replica) Busy() Busy {
	return Busy{Raft: r.runner.busy.total(), Append: r.appendBusy.total(), Apply: r.applyBusy.total()}
}
