package replica

import (
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

// raftRunner runs the raft step, one goroutine at a time. Whoever has an event runs the step, which saves waking
// another goroutine. Its own goroutine takes the timer, and the events that find the step in use.
type raftRunner struct {
	events *inbox[event]
	clock  func() time.Duration
	step   func() (wake time.Duration)

	mu    sync.Mutex    // held during a step
	timer *time.Timer   // nil unless loop runs
	armed time.Duration // when timer fires
}

// loop is the raft goroutine. After it has returned, no step runs on any goroutine.
func (r *raftRunner) loop(stop <-chan struct{}) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-r.events.wake:
		case <-timer.C:
		case <-stop:
			r.mu.Lock()
			r.timer = nil
			r.mu.Unlock()
			return
		}
		r.mu.Lock()
		r.timer = timer
		r.run()
		r.mu.Unlock()
	}
}

// try runs the step on the caller's goroutine, unless it is in use. The caller must hold no lock that the step takes.
func (r *raftRunner) try() (ran bool) {
	if !r.mu.TryLock() {
		return false
	}
	defer crashOnPanic()
	if ran = r.timer != nil; ran {
		r.run()
	}
	r.mu.Unlock()
	return ran
}

func (r *raftRunner) run() {
	wake := r.step()
	// A timer that fires too early costs one idle step. Resetting it in every step would cost more.
	if now := r.clock(); wake < r.armed || r.armed <= now {
		r.armed = wake
		r.timer.Reset(wake - now)
	}
}

// crashOnPanic is deferred. A panic in Raft must end the process, even on the goroutine of a client connection, which
// recovers from its own.
func crashOnPanic() {
	if p := recover(); p != nil {
		text := fmt.Sprintf("%v\n\n%s", p, debug.Stack())
		go func() { panic(text) }()
		select {}
	}
}
