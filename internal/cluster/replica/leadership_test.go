package replica

import (
	"testing"
	"time"
)

func TestLeaderOfAHealthyClusterMayStopAtEveryMoment(t *testing.T) {
	w := newStepped(t, 1)
	w.ready()
	leader := w.leader()
	w.until("both followers keep up", func() bool { return leader.Status().MayStop })
	end := w.now + 3*time.Second
	w.until("several election timeouts", func() bool {
		if st := leader.Status(); !st.MayStop {
			t.Fatalf("at %v: %s", w.now, st.Stop)
		}
		return w.now >= end
	})
}

func TestLeaderMayNotStopOnceAFollowerHasHungForAnElectionTimeout(t *testing.T) {
	w := newStepped(t, 1)
	w.ready()
	leader := w.leader()
	w.until("both followers keep up", func() bool { return leader.Status().MayStop })
	w.nodes[leader.id%3].paused = true // its connections stay open
	end := w.now + (electionTicks+2)*leader.consensus.limits.Tick
	w.until("an election timeout", func() bool { return w.now >= end })
	if st := leader.Status(); st.MayStop {
		t.Errorf("the leader may stop: %s", st.Stop)
	}
}
