package state

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// With a real node's step budget, a purge needs many messages to span several entries.

func TestPurgeEndsWhenItsLastReturnedMessageExpires(t *testing.T) {
	t.Parallel()
	for _, level := range []uint32{command.Level6, command.Level} {
		b := newBrokerAt(t, level)
		b.noTwin = true
		p := b.connect(1, "p")
		b.stock("large", maxSteps)
		b.policy("ring", number(command.MaxBytes, 25), number(command.WhenFull, command.FullRing))
		p.receiver(1, "ring", 1)
		p.send("ring", string(withTTL([]byte("short-lived"), 4, 1000)))
		p.settle(1, command.Released, b.refs()...)
		b.do(1, &command.QueuePurge{Name: "large"}, &command.QueuePurge{Name: "ring"})
		b.wall += 1000
		p.allow(1, 0) // the message expires while its purge waits for the large one
		b.finalize()

		b.restartPagingTwin()
		p.send("ring", "the older one", "the newer one")
		b.wantDepth("ring", 1, 0)
		if b.m.Jobs() != 1 {
			t.Errorf("from level %d: %d jobs, want only the large purge", level, b.m.Jobs())
		}
	}
}

func TestSubscriptionCountsNewMessagesDuringItsPurge(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.noTwin = true
	p := b.connect(1, "p")
	id := p.attach(&command.LinkOpen{Link: 1, Address: "t", Routing: command.Multicast, Create: true}, 0).SubscriptionID
	p.send("t", slices.Repeat([]string{"old"}, 2*maxSteps)...)
	p.send("t", string(withTTL([]byte("expires before the purge"), 4, 1000)))
	p.send("t", string(withTTL([]byte("expires during the purge"), 4, 2000)))
	b.tick(1000)
	b.do(1, &command.QueuePurge{Name: "t"})

	b.restartPagingTwin()
	b.wall += 1000
	p.send("t", "new", "newer")
	for _, m := range []*Machine{b.m, b.paging.m} {
		if s := m.subscriptions.byID[id]; s.waiting() != 2 || !s.discarding() {
			t.Errorf("%d messages wait, want 2; the purge is still running: %t", s.waiting(), s.discarding())
		}
	}
}

func TestPurgeThatEndsInOnePriorityIsStoredEvenIfNoCursorMoves(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	p.attach(&command.LinkOpen{Link: 1, Address: "t", Routing: command.Multicast, Create: true}, 0)
	p.send("t", string(withPriority([]byte("the higher priority is empty"), 1)))
	b.m.entry.maxSteps, b.m.entry.minSteps = 0, 0 // a real node always has steps for one message
	b.do(1, &command.QueuePurge{Name: "t"})

	b.do(1, &command.Settle{ // it dispatches at once
		Conn: p.id, Link: 1, Request: 1, Disposition: command.Disposition{Outcome: command.Accepted},
	})
	b.do(1) // the twin is loaded and compared
}
