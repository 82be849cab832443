package replica

import (
	"testing"
	"time"
)

// A client that reconnects during an election needs a barrier. The times here are those of the stepped clock.
func TestBarrierFromAnElectionIsAnsweredAsSoonAsThereIsALeader(t *testing.T) {
	for seed := range uint64(5) {
		w := newStepped(t, seed)
		w.ready()
		w.leader().crash()
		waiting := 0
		for _, n := range w.nodes {
			if n.Stepper == nil {
				continue
			}
			waiting++
			n.Barrier(func(ok bool) {
				waiting--
				if !ok {
					t.Errorf("seed %d: the barrier of node %d failed", seed, n.id)
				}
			})
		}
		w.leader()
		elected := w.now
		w.until("both barriers are answered", func() bool { return waiting == 0 })
		if took := w.now - elected; took > 30*time.Millisecond {
			t.Errorf("seed %d: answered %v after the election, want a few round trips of 2 to 4 ms", seed, took)
		}
	}
}
