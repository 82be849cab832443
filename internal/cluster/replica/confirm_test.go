package replica

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// offersCheckpoints lets a stepped node offer fake checkpoints at its applied index.
func offersCheckpoints(n *steppedNode) {
	n.offers.drop = func(Offer) {}
	n.offers.make = func() (Offer, error) {
		o := Offer{ID: [16]byte{byte(n.id)}, Node: n.id, Index: n.state.AppliedIndex()}
		var err error
		o.Term, err = n.log.Term(o.Index)
		return o, err
	}
}

// A leader confirms no checkpoint until it has heard from a majority that excludes the recovering node. Without
// that check it might already be deposed, by a leader that the node voted for and whose entries it acknowledged
// (C14).
func TestConfirmNeedsAMajority(t *testing.T) {
	w := newStepped(t, 3)
	w.ready()
	leader := w.leader()
	requester, third := w.nodes[leader.id%3], w.nodes[(leader.id+1)%3]
	offersCheckpoints(leader)
	requester.crash()
	third.paused = true
	asked := 0
	w.until("the leader steps down", func() bool {
		if c := leader.Confirm(requester.id, [16]byte{1}); c.Term > 0 {
			asked++
			if c.Offer.Index > 0 {
				t.Fatalf("a leader without a majority confirms %+v", c)
			}
		}
		return leader.Status().Role != roleLeader
	})
	if asked < 100 {
		t.Errorf("it was asked %d times: too few", asked)
	}
	third.paused = false
	for _, n := range w.nodes {
		if n.Stepper != nil {
			offersCheckpoints(n)
		}
	}
	var c Confirmation
	w.until("a leader that is heard confirms", func() bool {
		for _, n := range w.nodes {
			if n.Stepper != nil && c.Offer.Index == 0 {
				c = n.Confirm(requester.id, [16]byte{1})
			}
		}
		return c.Offer.Index > 0
	})
	if c.Leader != w.leader().id || c.Term != w.leader().Status().Term {
		t.Errorf("%+v", c)
	}
}

// A confirmed checkpoint covers all entries that the leader had sent when the request arrived, because the
// requester may have acknowledged them. That holds even if an older checkpoint is on offer, and the entries are
// not yet on the leader's own disk (C14).
func TestConfirmHasTheWholeLog(t *testing.T) {
	w := newStepped(t, 4)
	w.ready()
	leader := w.leader()
	requester := w.nodes[leader.id%3]
	offersCheckpoints(leader)
	old := Offer{ID: [16]byte{99}, Node: leader.id, Index: leader.state.AppliedIndex(), Term: leader.Status().Term}
	leader.offers.made.Store(&old)
	leader.diskHangs = true // it sends entries, but does not store them
	err := leader.Request(&command.QueueCreate{Name: "q"}, func(command.Effect, error) {})
	if err != nil {
		t.Fatal(err)
	}
	had := requester.log.LastIndex()
	w.until("the others have an entry that the leader hasn't stored", func() bool {
		return requester.log.LastIndex() > had && requester.log.LastIndex() > leader.log.LastIndex()
	})
	acknowledged := requester.log.LastIndex()
	requester.crash()
	leader.Confirm(requester.id, [16]byte{1})
	leader.diskHangs = false
	var c Confirmation
	w.until("it confirms", func() bool {
		c = leader.Confirm(requester.id, [16]byte{1})
		return c.Offer.Index > 0
	})
	if c.Offer.Index < acknowledged {
		t.Errorf("it confirms a checkpoint up to %d, and the requester has acknowledged %d", c.Offer.Index, acknowledged)
	}
}

// Repeating a request gives the same checkpoint. A request with a new ID, as after a restart, gets one that
// covers the leader's current log.
func TestNewConfirmRequestGetsANewerCheckpoint(t *testing.T) {
	w := newStepped(t, 5)
	w.ready()
	leader := w.leader()
	requester := w.nodes[leader.id%3]
	offersCheckpoints(leader)
	requester.crash()
	confirmed := func(id byte) (c Confirmation) {
		w.until("it confirms", func() bool { c = leader.Confirm(requester.id, [16]byte{id}); return c.Offer.Index > 0 })
		return c
	}
	first := confirmed(1)
	last := leader.consensus.lastIndex
	w.create(leader, "q")
	if again := confirmed(1); again != first {
		t.Errorf("asked again: %+v, and %+v before", again, first)
	}
	if c := confirmed(2); c.Offer.Index <= last {
		t.Errorf("a new request: up to %d, its log had %d before another entry", c.Offer.Index, last)
	}
}
