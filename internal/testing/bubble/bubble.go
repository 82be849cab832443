// Package bubble runs tests in simulated time, in a way that the race detector survives.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Test is [synctest.Test]. Under the race detector, the process runs one goroutine at a time until it returns.
//
// Go 1.26 gives all timers of a bubble one context of the race detector. If two goroutines find their timers due at
// the same moment, both use it, and the detector crashes. It needs no parallelism to find races.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if raceDetector {
		running.add()
		defer running.remove()
	}
	synctest.Test(t, test)
}

var running bubbles

// bubbles keeps GOMAXPROCS at 1 while any bubble runs.
type bubbles struct {
	mu          sync.Mutex
	count       int
	procsBefore int
}

func (b *bubbles) add() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.count == 0 {
		b.procsBefore = runtime.GOMAXPROCS(1)
	}
	b.count++
}

func (b *bubbles) remove() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count--
	if b.count == 0 {
		runtime.GOMAXPROCS(b.procsBefore)
	}
}
