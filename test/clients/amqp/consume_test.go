package amqp

import (
	"fmt"
	"testing"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// receiveTexts attaches a receiver, and receives messages with the given texts in order, without settling them.
func (s *session) receiveTexts(queue string, texts ...string) (l *link, all []message) {
	s.p.t.Helper()
	l = s.receiver(queue)
	l.flow(uint32(len(texts)))
	for _, want := range texts {
		all = append(all, l.receive().wantText(want))
	}
	return l, all
}

// delivery-count starts at 0 and rises with each failure, but not after a release or an orderly detach.
//
// Row 50.
func TestDeliveryCountCountsOnlyFailures(t *testing.T) {
	q := filled(t, "x")
	p := open(t)
	s := p.begin()
	l := s.receiver(q)
	take := func(count uint32, first bool) message {
		t.Helper()
		l.flow(1)
		m := l.receive()
		if h := m.header(); h.DeliveryCount != count || h.FirstAcquirer != first {
			t.Fatalf("the header is %+v, want count %d and first-acquirer %v", h, count, first)
		}
		return m
	}
	s.settle(take(0, true).id, &amqp.Released{})
	s.settle(take(0, false).id, &amqp.Modified{DeliveryFailed: true})
	s.settle(take(1, false).id, &amqp.Modified{})
	take(1, false)
	l.detach(true)
	l = s.receiver(q)
	take(1, false)
	_ = p.nc.Close() // loses the connection with the message unsettled
	p = open(t)
	s = p.begin()
	l = s.receiver(q)
	s.settle(take(2, false).id, &amqp.Accepted{})
	p.closeExpectingNothing()
}

// accepted removes messages, also in a range. Deliveries that are already settled or unknown are ignored.
//
// Row 65.
func TestAcceptedRemovesARangeOfMessages(t *testing.T) {
	q := filled(t, "1", "2", "3", "4", "5")
	p := open(t)
	s := p.begin()
	_, ms := s.receiveTexts(q, "1", "2", "3", "4", "5")
	through := func(last uint32) func(*amqp.Disposition) {
		return func(d *amqp.Disposition) { d.Last = msgcodec.Some(last) }
	}
	s.settle(ms[1].id, &amqp.Accepted{})
	s.settle(ms[0].id, &amqp.Accepted{}, through(ms[3].id))
	s.settle(ms[0].id, &amqp.Released{}, through(ms[3].id))
	s.settle(ms[4].id+100, &amqp.Accepted{}, through(ms[4].id+1<<20))
	p.close()
	wantQueue(t, q, "5")
}

// A rejected message leaves the queue, and a released or modified one returns to its position.
// undeliverable-here keeps a message from that link, and modified annotations are merged.
//
// Row 66.
func TestRejectedReleasedAndModifiedTakeEffect(t *testing.T) {
	q := filled(t, "1", "2", "3", "4")
	p := open(t)
	s := p.begin()
	l, ms := s.receiveTexts(q, "1", "2", "3", "4")
	s.settle(ms[3].id, &amqp.Modified{
		MessageAnnotations: msgcodec.Map{{Key: msgcodec.Symbol("x-opt-why"), Value: "because"}},
	})
	s.settle(ms[2].id, &amqp.Modified{UndeliverableHere: true})
	s.settle(ms[1].id, &amqp.Released{})
	s.settle(ms[0].id, &amqp.Rejected{Error: &amqp.Error{Condition: "test:no", Description: "not this one"}})
	l.flow(4)
	l.receive().wantText("2")
	m := l.receive().wantText("4")
	notes, err := msgcodec.DecodeMessageAnnotations(m.sections().MessageAnnotations, msgcodec.Limits{})
	if v, _ := notes.Lookup("x-opt-why"); err != nil || v != "because" {
		t.Errorf("the annotations are %+v, %v", notes, err)
	}
	echo(l, func(f *amqp.Flow) { f.LinkCredit = msgcodec.Some(uint32(0)) }) // proves that message 3 was not sent
	p.close()
	awaitTexts(t, q, "2", "3", "4")
	wantQueue(t, q)
}

// A receiver that settles second sends its outcome, and the node applies it and settles first. Such a receiver
// may also settle at once.
//
// Row 68.
func TestReceiverCanSettleSecond(t *testing.T) {
	q := filled(t, "1", "2", "3")
	p := open(t)
	s := p.begin()
	l := s.receiver(q, func(a *amqp.Attach) { a.ReceiverSettleMode = amqp.ReceiverSettleSecond })
	for i := range 2 {
		l.flow(1)
		m := l.receive().wantText(fmt.Sprint(i + 1))
		outcome := []amqp.DeliveryState{&amqp.Accepted{}, &amqp.Rejected{}}[i]
		s.settle(m.id, outcome, unsettled)
		d := expect[*amqp.Disposition](p)
		if d.Role != amqp.RoleSender || d.First != m.id || !d.Settled || fmt.Sprintf("%T", d.State) != fmt.Sprintf("%T", outcome) {
			t.Fatalf("got %+v, want the settled %T of %d", d, outcome, m.id)
		}
		s.settle(m.id, outcome)
	}
	l.flow(1)
	s.settle(l.receive().wantText("3").id, &amqp.Accepted{})
	p.closeExpectingNothing()
	wantQueue(t, q)
}

// A disposition is ignored after a Detach with closed. After one without, it applies until the session ends.
//
// Row 69.
func TestDispositionAppliesOnlyAfterNonClosingDetach(t *testing.T) {
	q := filled(t, "1", "2", "3")
	p := open(t)
	s := p.begin()
	l, ms := s.receiveTexts(q, "1")
	l.detach(true)
	s.settle(ms[0].id, &amqp.Accepted{})
	l, ms = s.receiveTexts(q, "1", "2")
	l.detach(false)
	s.settle(ms[1].id, &amqp.Accepted{})
	echoSession(s)
	p.close()
	wantQueue(t, q, "1", "3")
}

// Row 69.
func TestCommitConsumesMessagesOfADetachedLink(t *testing.T) {
	q := filled(t, "1", "2")
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	txn := c.declare()
	l, ms := s.receiveTexts(q, "1", "2")
	l.detach(false)
	s.settle(ms[0].id, of(txn, &amqp.Accepted{}), unsettled)
	c.discharged(txn)
	p.close()
	awaitTexts(t, q, "2")
	wantQueue(t, q)
}

// discharged commits a transaction, and returns the dispositions with which the node settles its deliveries
// first.
func (c *control) discharged(txn []byte) (settled []*amqp.Disposition) {
	c.s.p.t.Helper()
	id := c.sendDischarge(txn, false)
	for {
		d := expect[*amqp.Disposition](c.s.p)
		if d.Role == amqp.RoleSender {
			settled = append(settled, d)
			continue
		}
		if _, ok := d.State.(*amqp.Accepted); !ok || d.First != id {
			c.s.p.t.Fatalf("the discharge is answered %+v", d)
		}
		return settled
	}
}

// Row 70.
func TestSettlingWithoutOutcomeAppliesTheDefault(t *testing.T) {
	q := filled(t, "x")
	p := open(t)
	s := p.begin()
	l := s.receiver(q, func(a *amqp.Attach) { a.Source.DefaultOutcome = &amqp.Modified{DeliveryFailed: true} })
	l.flow(1)
	s.settle(l.receive().id, nil)
	l.flow(1)
	m := l.receive()
	if n := m.header().DeliveryCount; n != 1 {
		t.Errorf("count %d", n)
	}
	s.settle(m.id, nil)
	l.detach(true)
	l = s.receiver(q, func(a *amqp.Attach) { a.Source.DefaultOutcome = &amqp.Accepted{} })
	l.flow(1)
	s.settle(l.receive().id, nil)
	p.close()
	wantQueue(t, q)
}

// Row 71.
func TestConsumersNeverHoldTheSameMessage(t *testing.T) {
	const n = 60
	q := queueName(t)
	a, b := open(t), open(t)
	la, lb := a.begin().receiver(q), b.begin().receiver(q)
	la.flow(n / 2)
	lb.flow(n / 2)
	var all []string
	for i := range n {
		all = append(all, fmt.Sprint(i))
	}
	put(t, q, all...)
	seen := map[string]bool{}
	for _, l := range []*link{la, lb} {
		for range n / 2 {
			m := l.receive()
			if seen[m.text()] {
				t.Fatalf("%s came twice", m.text())
			}
			seen[m.text()] = true
		}
	}
	a.closeExpectingNothing()
	b.closeExpectingNothing()
}
