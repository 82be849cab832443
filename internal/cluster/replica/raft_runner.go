package replica

import (
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/transport/nowait"
)

// raftRunner runs the Raft step, which feeds queued events to Raft (consensus.go), on one goroutine at a time.
// A goroutine that has an event normally runs the step itself, which saves waking another one. The runner's own
// goroutine handles the events that arrive while the step is running elsewhere.
type raftRunner struct {
	events   *inbox[event]
	clock    func() time.Duration
	step     func() (wake time.Duration)
	newTimer func(fire func()) nowait.Timer
	busy     busyTime

	mu    sync.Mutex    // held during a step
	timer nowait.Timer  // nil unless loop is running
	armed time.Duration // when timer fires
}

// loop is the Raft goroutine. After it has returned, the step no longer runs on any goroutine.
func (r *raftRunner) loop(stop <-chan struct{}) {
	timer := r.newTimer(r.events.run)
	defer timer.Close()
	r.events.kick()
	for {
		select {
		case <-r.events.wake:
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

// try runs the step on the caller's goroutine. It returns false if the step is already running, or if loop has
// not started or has returned; the caller should then wake loop. The caller must hold no lock that the step
// takes.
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

// run runs the step once and sets the timer for the next time. The caller must hold r.mu.
func (r *raftRunner) run() {
	began := r.clock()
	wake := r.step()
	now := r.clock()
	r.busy.add(now - began)
	// Reset the timer only if it would fire too late or has already fired. Firing too early costs one idle
	// step, which is cheaper than a reset in every step.
	if wake < r.armed || r.armed <= now {
		r.armed = wake
		r.timer.Set(wake - now)
	}
}

// crashOnPanic, when deferred, repeats a panic on a new goroutine. A panic in Raft must end the process, but
// the step may be running on the goroutine of a client connection, which recovers from panics.
func crashOnPanic() {
	if p := recover(); p != nil {
		text := fmt.Sprintf("%v\n\n%s", p, debug.Stack())
		go func() { panic(text) }()
		select {}
	}
}
