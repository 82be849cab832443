package diskspace

import (
	"sync/atomic"
	"time"
)

// HungSeconds is the number of checks, one per second, after which a write counts as hung. Checks are counted instead
// of time, because a process that was suspended checks only once when it continues.
const HungSeconds = 15

// Watchdog notices a write that does not return. One goroutine calls Begin and End, and [Meter.Run] checks it. The zero
// value is ready to use.
type Watchdog struct {
	writing atomic.Int64 // start of the write in flight, made odd; 0 if there is none

	seen   int64 // the value of writing at the last check
	checks int   // further checks that have seen the same value
}

// Begin notes that a write starts at now, on any monotonic clock.
func (w *Watchdog) Begin(now time.Duration) { w.writing.Store(int64(now) | 1) }

// End notes that the write has returned.
func (w *Watchdog) End() { w.writing.Store(0) }

// hung makes one check, and reports whether the same write was in flight for HungSeconds checks.
func (w *Watchdog) hung() bool {
	began := w.writing.Load()
	if began == 0 || began != w.seen {
		w.seen, w.checks = began, 0
		return false
	}
	w.checks++
	return w.checks >= HungSeconds
}
