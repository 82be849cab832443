package amqp

import (
	"fmt"
	"testing"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// copying makes a receiver a browser.
func copying(a *amqp.Attach) { a.Source.DistributionMode = amqp.DistributionCopy }

// sendsSettled asks for pre-settled copies, as Qpid JMS does.
func sendsSettled(a *amqp.Attach) { a.SenderSettleMode = amqp.SenderSettleSettled }

// sendsUnsettled asks for unsettled copies.
func sendsUnsettled(a *amqp.Attach) { a.SenderSettleMode = amqp.SenderSettleUnsettled }

func draining(f *amqp.Flow) { f.Drain = true }

// wantEmptied waits for the Flow that ends a drain.
func (l *link) wantEmptied() {
	l.s.p.t.Helper()
	for {
		f := l.s.p.linkFlow()
		if f.Handle != msgcodec.Some(l.attach.Handle) {
			continue
		}
		if f.LinkCredit.V != 0 || !f.Drain {
			l.s.p.t.Fatalf("the answer to a drain is %+v", f)
		}
		l.count = f.DeliveryCount.V
		return
	}
}

// The test browses as Qpid JMS does: pre-settled, with more credit than messages, and a drain at the end.
// Messages that arrive later are shown too.
//
// Row 72.
func TestBrowserSeesOldAndNewMessages(t *testing.T) {
	q := filled(t, "1", "2", "3")
	p := open(t)
	s := p.begin()
	l := s.receiver(q, copying, sendsSettled)
	if m := l.attach.Source.DistributionMode; m != amqp.DistributionCopy {
		t.Errorf("the answer's distribution-mode is %q", m)
	}
	l.flow(1000)
	for _, want := range []string{"1", "2", "3"} {
		if m := l.receive().wantText(want); !m.settled || m.header().DeliveryCount != 0 {
			t.Errorf("%q comes settled %v with the header %+v", want, m.settled, m.header())
		}
	}
	l.flow(997, draining)
	l.wantEmptied()
	other := open(t)
	from := other.begin().sender(q)
	from.want(from.send(text("4")), &amqp.Accepted{})
	l.flow(1000, draining)
	l.receive().wantText("4")
	l.wantEmptied()
	l.flow(1000)
	from.want(from.send(text("5")), &amqp.Accepted{})
	l.receive().wantText("5") // needs no new Flow
	p.closeExpectingNothing()
	wantQueue(t, q, "1", "2", "3", "4", "5")
}

// No outcome has an effect on a copy. The node settles the dispositions that arrive unsettled.
//
// Row 72.
func TestBrowserDispositionsHaveNoEffect(t *testing.T) {
	for _, state := range []amqp.DeliveryState{
		&amqp.Accepted{}, &amqp.Rejected{}, &amqp.Released{}, &amqp.Modified{DeliveryFailed: true, UndeliverableHere: true}, nil,
	} {
		q := filled(t, "1", "2")
		p := open(t)
		s := p.begin()
		l := s.receiver(q, copying, sendsUnsettled)
		l.flow(2)
		first, second := l.receive().wantText("1"), l.receive().wantText("2")
		if first.settled || len(first.tag) == 20 || string(first.tag) == string(second.tag) {
			t.Errorf("settled %v, tags %x and %x", first.settled, first.tag, second.tag)
		}
		s.settle(first.id, state)
		if state != nil {
			s.settle(second.id, state, unsettled)
			if d := expect[*amqp.Disposition](p); !d.Settled || d.First != second.id {
				t.Errorf("our answer to %T is %+v", state, d)
			}
		}
		p.closeExpectingNothing()
		r := open(t)
		rl := r.begin().receiver(q)
		rl.flow(2)
		for _, want := range []string{"1", "2"} {
			if m := rl.receive().wantText(want); m.header().DeliveryCount != 0 {
				t.Errorf("after %T: %+v", state, m.header())
			}
		}
		r.closeExpectingNothing()
	}
}

// Accepting a copy in a transaction consumes nothing, and a browser cannot acquire messages in one.
//
// Row 72.
func TestBrowserConsumesNothingInATransaction(t *testing.T) {
	q := filled(t, "1")
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	txn := c.declare()
	l := s.receiver(q, copying, sendsUnsettled)
	l.flow(1)
	s.settle(l.receive().wantText("1").id, of(txn, &amqp.Accepted{}))
	c.discharged(txn)
	l.flow(1, acquiring([]byte("none")))
	l.wantDetach(amqp.ErrCondTransactionUnknownID)
	again := s.receiver(q, copying)
	again.flow(1, acquiring(c.declare()))
	again.wantDetach(amqp.ErrCondNotAllowed)
	p.closeExpectingNothing()
	wantQueue(t, q, "1")
}

// A browser sees messages that consumers hold, and takes nothing from them. It does not see those that they
// have consumed in the meantime.
//
// Row 72.
func TestBrowserSeesMessagesThatConsumersHold(t *testing.T) {
	q := filled(t, "1", "2", "3")
	consumer := open(t)
	cs := consumer.begin()
	cl := cs.receiver(q)
	cl.flow(2)
	cl.receive().wantText("1")
	two := cl.receive().wantText("2")
	p := open(t)
	s := p.begin()
	l := s.receiver(q, copying)
	l.flow(1)
	l.receive().wantText("1")
	cs.settle(two.id, &amqp.Accepted{}, unsettled)
	expect[*amqp.Disposition](consumer) // the acceptance is applied
	consumer.close()                    // returns the first message, which the browser has passed
	l.flow(10, draining)
	l.receive().wantText("3")
	l.wantEmptied()
	p.closeExpectingNothing()
	awaitTexts(t, q, "1", "3")
	wantQueue(t, q)
}

// Row 72.
func TestBrowserRespectsCreditWindowAndFrameSize(t *testing.T) {
	const n = 40
	texts := make([]string, n)
	for i := range texts {
		texts[i] = fmt.Sprintf("%0700d", i)
	}
	q := filled(t, texts...)
	p := open(t, func(o *amqp.Open) { o.MaxFrameSize = 512 })
	s := p.begin(func(b *amqp.Begin) { b.IncomingWindow = 4 })
	l := s.receiver(q, copying, sendsSettled)
	for i, want := range texts {
		l.flow(1)
		if m := l.receive().wantText(want); m.frames < 2 {
			t.Fatalf("message %d in %d frames", i, m.frames)
		}
	}
	l.flow(3, draining)
	l.wantEmptied()
	p.closeExpectingNothing()
	wantQueue(t, q, texts...)
}

// A browser sees only what its selector matches. An invalid selector is refused.
//
// Row 72.
func TestBrowserAppliesItsSelector(t *testing.T) {
	q := redAndBlue(t)
	p := open(t)
	s := p.begin()
	l := s.receiver(q, copying, sendsSettled, selecting(amqp.FilterKeyJMS, amqp.FilterSelectorCode, "colour = 'blue'"))
	l.flow(10, draining)
	for _, want := range []string{"1", "3", "5"} {
		l.receive().wantText(want)
	}
	l.wantEmptied()
	bad := receiverAttach(q)
	copying(bad)
	selecting(amqp.FilterKeyJMS, amqp.FilterSelectorCode, "colour =")(bad)
	s.refused(bad, amqp.ErrCondInvalidField)
	p.closeExpectingNothing()
	wantQueue(t, q, "0", "1", "2", "3", "4", "5")
}

// Row 72.
func TestBrowserCreatesAMissingQueue(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	l := s.receiver(q, copying)
	l.flow(10, draining)
	l.wantEmptied()
	l.flow(10)
	other := open(t)
	from := other.begin().sender(q)
	from.want(from.send(text("1")), &amqp.Accepted{})
	l.receive().wantText("1")
	if l.detach(false).Error != nil {
		t.Error("detached with an error")
	}
	again := s.receiver(q, copying)
	again.flow(10)
	again.receive().wantText("1")
	again.detach(true)
	p.closeExpectingNothing()
	wantQueue(t, q, "1")
}

// The address topic::name browses or consumes a subscription. Closing such a link does not delete the
// subscription.
//
// Row 72.
func TestSubscriptionCanBeBrowsedAndConsumedByName(t *testing.T) {
	topic, id := queueName(t), queueName(t)
	p := open(t, container(id))
	s := p.begin()
	s.receiver(topic, onTopic(), durable("sub"))
	s.end()
	publish(t, topic, "1", "2")
	other := open(t)
	x := other.begin()
	name := topic + "::" + id + ".sub"
	l := x.receiver(name, copying, sendsSettled)
	l.flow(9)
	l.receive().wantText("1")
	l.receive().wantText("2")
	l.detach(true)
	l = x.receiver(name)
	l.flow(1)
	x.settle(l.receive().wantText("1").id, &amqp.Accepted{})
	l.detach(true)
	missing := receiverAttach(topic + "::none")
	copying(missing)
	_ = x.refused(missing, amqp.ErrCondNotFound) // it has checked the condition
	p.begin().receiver(topic, onTopic(), durable("sub")).wantTexts("2")
	p.close()
	other.close()
}
