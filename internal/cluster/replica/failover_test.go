package replica

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Startup and failover meet their time limits on the simulated clock. On a real clock, one slow sync would
// break any useful limit.
func TestFailoverTimeLimits(t *testing.T) {
	for seed := range uint64(3) {
		w := newStepped(t, seed)
		w.keepLogs = true
		within := func(bound time.Duration, what string, do func()) {
			began := w.now
			do()
			if w.now-began > bound {
				t.Errorf("seed %d: %s after %v, want at most %v", seed, what, w.now-began, bound)
			}
		}
		pair := func() (leader, follower *steppedNode) {
			w.ready()
			leader = w.leader()
			return leader, w.nodes[leader.id%3]
		}
		within(3*time.Second, "ready from nothing", w.ready)

		l, f := pair()
		w.create(l, "a")
		f.paused = true
		within(2500*time.Millisecond, "a silent node's epoch ends", func() {
			w.until("NodeDown", func() bool { e, _ := l.machine.Epoch(command.NodeID(f.id)); return e == 0 })
		})
		former := f.epoch
		f.paused = false
		w.until("its next epoch", func() bool { return f.epoch > former })

		l, f = pair()
		l.diskHangs = true
		within(4*time.Second, "a leader with a hung disk has handed over", func() {
			w.create(f, "b")
			w.until("another leader", func() bool { return w.leader() != l })
		})
		l.diskHangs = false

		l, f = pair()
		w.create(l, "c")
		l.crash()
		within(300*time.Millisecond, "a commit after the leader's crash", func() { w.create(f, "d") })
	}
}
