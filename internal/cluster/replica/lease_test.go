package replica

import (
	"testing"
	"time"
)

// Once the end of a node's epoch is proposed, the node gets no more leases, even if it answers again before
// that is committed. Its messages are about to go to other consumers [3.8].
func TestNoLeaseAfterNodeDownIsProposed(t *testing.T) {
	w := newStepped(t, 1)
	w.ready()
	leader := w.leader()
	f, third := w.nodes[leader.id%3], w.nodes[(leader.id+1)%3]
	f.WantLease(true)
	w.until("a lease", func() bool { return f.lease.Load() > 0 })
	f.paused = true
	w.until("its end is proposed", func() bool {
		return leader.consensus.liveness.endProposed(f.id, leader.consensus.progress.epochs)
	})
	third.paused, f.paused, f.diskHangs = true, false, true // the end cannot be committed without f's disk
	had, until := f.lease.Load(), w.now+300*time.Millisecond
	w.until("f knows", func() bool {
		f.diskHangs = w.now < until
		if now := int64(w.now - f.startedAt); f.epoch != 0 && f.lease.Load() > max(had, now) {
			t.Fatalf("f has a lease until %v at %v", time.Duration(f.lease.Load()), w.now-f.startedAt)
		}
		return f.epoch == 0
	})
}
