package amqp

import (
	"fmt"
	"testing"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// drain makes a Flow ask for a drain of the given credit.
func drain(credit uint32) func(*amqp.Flow) {
	return func(f *amqp.Flow) { f.LinkCredit, f.Drain = msgcodec.Some(credit), true }
}

// wantDrained checks that the next frame is the Flow that ends a drain, with the given delivery-count.
func (l *link) wantDrained(count uint32) {
	l.s.p.t.Helper()
	_, body, _ := l.s.p.next()
	f, ok := body.(*amqp.Flow)
	if !ok || f.Handle != msgcodec.Some(l.attach.Handle) || !f.Drain || f.LinkCredit != msgcodec.Some(uint32(0)) ||
		f.DeliveryCount != msgcodec.Some(count) {
		l.s.p.t.Fatalf("the end of the drain: %s %+v, want count %d and credit 0", amqp.NameOf(body), body, count)
	}
	l.count = count
}

// Credit is relative to the Flow's delivery-count. With an older count, the messages sent since then use part
// of it.
//
// Row 41.
func TestTransfersNeverExceedCredit(t *testing.T) {
	q := filled(t, "1", "2", "3", "4", "5")
	p := open(t)
	s := p.begin()
	l := s.receiver(q)
	before := l.count
	l.flow(2)
	l.receive().wantText("1")
	l.receive().wantText("2")
	echo(l, func(f *amqp.Flow) { f.LinkCredit = msgcodec.Some(uint32(0)) }) // proves that no third message came
	l.flow(3, func(f *amqp.Flow) { f.DeliveryCount = msgcodec.Some(before) })
	l.receive().wantText("3")
	if x := echo(l, func(f *amqp.Flow) {
		f.LinkCredit = msgcodec.Some(uint32(0))
	}); x.DeliveryCount != msgcodec.Some(l.count) {
		t.Fatalf("the node counts %+v, the peer %d", x.DeliveryCount, l.count)
	}
	// This credit is already used up.
	l.flow(1, func(f *amqp.Flow) { f.DeliveryCount = msgcodec.Some(before); f.LinkCredit = msgcodec.Some(uint32(3)) })
	echo(l, func(f *amqp.Flow) { f.LinkCredit = msgcodec.Some(uint32(0)) })
	p.closeExpectingNothing()
}

// The node answers at once, with its delivery-count advanced by the whole credit.
//
// Row 42.
func TestDrainOfEmptyQueueUsesUpCredit(t *testing.T) {
	p := open(t)
	l := p.begin().receiver(queueName(t))
	l.flow(10, drain(10))
	l.wantDrained(l.count + 10)
	l.flow(1, drain(1))
	l.wantDrained(l.count + 1)
	l.flow(0, drain(0)) // go-amqp drains without credit, and expects an answer
	l.wantDrained(l.count)
	p.closeExpectingNothing()
}

// Row 42.
func TestDrainUsesUpEarlierCredit(t *testing.T) {
	q := queueName(t)
	p := open(t)
	l := p.begin().receiver(q)
	l.flow(5)
	put(t, q, "1")
	m := l.receive().wantText("1")
	l.s.settle(m.id, &amqp.Accepted{})
	l.flow(4, drain(4))
	l.wantDrained(l.count + 4)
	p.closeExpectingNothing()
}

// Row 43.
func TestDrainDeliversMessagesBeforeItsFlow(t *testing.T) {
	q := filled(t, "1", "2", "3")
	p := open(t)
	l := p.begin().receiver(q)
	l.flow(5, drain(5))
	for i := range 3 {
		l.receive().wantText(fmt.Sprint(i + 1))
	}
	l.wantDrained(l.count + 2)
	p.closeExpectingNothing()
}

// Row 44.
func TestZeroCreditPausesDeliveries(t *testing.T) {
	q := queueName(t)
	p := open(t)
	l := p.begin().receiver(q)
	l.flow(5)
	put(t, q, "1")
	l.receive().wantText("1")
	echo(l, func(f *amqp.Flow) { f.LinkCredit = msgcodec.Some(uint32(0)) })
	put(t, q, "2", "3")
	echo(l, func(f *amqp.Flow) { f.LinkCredit = msgcodec.Some(uint32(0)) })
	l.flow(5)
	l.receive().wantText("2")
	l.receive().wantText("3")
	p.closeExpectingNothing()
}

// A drain with a credit of 1 gets a message if the queue has one, even one just accepted on another connection.
//
// Row 45.
func TestDrainNeverMissesAnAcceptedMessage(t *testing.T) {
	q := queueName(t)
	p, other := open(t), open(t)
	l, out := p.begin().receiver(q), other.begin().sender(q)
	for i := range 50 {
		want := fmt.Sprint(i)
		out.want(out.send(text(want)), &amqp.Accepted{})
		l.flow(1, drain(1))
		m := l.receive().wantText(want)
		l.s.settle(m.id, &amqp.Accepted{})
		if i%2 == 0 {
			l.flow(1, drain(1))
			for { // the first drain used its credit, so its answer is optional
				_, body, _ := p.next()
				f, ok := body.(*amqp.Flow)
				if !ok {
					t.Fatalf("got %s %+v from an empty queue", amqp.NameOf(body), body)
				}
				if f.DeliveryCount == msgcodec.Some(l.count+1) {
					l.count++
					break
				}
			}
		}
	}
	p.closeExpectingNothing()
	other.closeExpectingNothing()
}

// Row 46.
func TestSenderGetsCreditAndRefills(t *testing.T) {
	p := open(t)
	s := p.begin()
	l := s.attached(senderAttach(queueName(t)))
	f := p.linkFlow()
	if f.Handle != msgcodec.Some(l.attach.Handle) || f.LinkCredit.V < 2 {
		t.Fatalf("the first flow: %+v", f)
	}
	granted, x := f.LinkCredit.V, f
	for sent := uint32(1); sent <= 3*granted; sent++ {
		for x.DeliveryCount.V+x.LinkCredit.V-l.count == 0 {
			x = p.linkFlow()
		}
		l.send(text("x"), func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) })
	}
	p.closeExpectingNothing()
}
