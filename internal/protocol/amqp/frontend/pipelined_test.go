package frontend

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// afterDischarge is a client whose transaction has the first of three messages, which it has not settled.
type afterDischarge struct {
	*pair
	session  *engine.Session
	control  *control
	consumer *engine.Link
	first    *engine.Delivery
	nextTx   []byte
}

// followUp is what a client does after a discharge that does not commit.
type followUp struct {
	acquires    bool // the transaction has acquired the delivery, instead of accepting it
	commitFails bool
	do          func(*afterDischarge)
}

func disposing(state amqp.DeliveryState, settled bool) func(*afterDischarge) {
	return func(c *afterDischarge) { c.first.Dispose(state, settled) }
}

func reattaching(c *afterDischarge) {
	testkit.Must(c.r.t, c.consumer.Detach(true, nil))
	c.r.pump()
	c.consumer = nil
}

func TestRequestsAfterADischargeHaveTheSameEffectWithoutWaiting(t *testing.T) {
	for name, f := range map[string]followUp{
		"release":           {do: disposing(&amqp.Released{}, true)},
		"release unsettled": {do: disposing(&amqp.Released{}, false)},
		"modify":            {do: disposing(&amqp.Modified{DeliveryFailed: true}, true)},
		"reject":            {do: disposing(&amqp.Rejected{}, true)},
		"accept":            {do: disposing(&amqp.Accepted{}, true)},
		"settle":            {do: disposing(nil, true)},
		"detach":            {do: reattaching},
		"accept in the next transaction": {do: func(c *afterDischarge) {
			c.first.Dispose(inTx(c.nextTx, &amqp.Accepted{}), false)
			c.control.discharge(c.nextTx, false)
		}},
		"credit after an acquisition":   {acquires: true, do: func(*afterDischarge) {}},
		"release after a failed commit": {commitFails: true, do: disposing(&amqp.Released{}, true)},
		"reject after a failed commit":  {commitFails: true, do: disposing(&amqp.Rejected{}, true)},
		"settle after a failed commit":  {commitFails: true, do: disposing(nil, true)},
		"detach after a failed commit":  {commitFails: true, do: reattaching},
	} {
		t.Run(name, func(t *testing.T) {
			if got, want := f.run(t, false), f.run(t, true); got != want {
				t.Errorf("without waiting: %s\nafter waiting:   %s", got, want)
			}
		})
	}
}

// A client that settles behind its commit expects that commit to succeed. Its message must not be consumed alone.
func TestAcceptBehindAFailedCommitConsumesNothing(t *testing.T) {
	got := followUp{commitFails: true, do: disposing(&amqp.Accepted{}, true)}.run(t, false)
	if want := "received 1 2 3, queue 3/3, dead letters none, first settled true"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// run discharges, follows up and gives new credit. It describes what the client then gets.
func (f followUp) run(t *testing.T, waits bool) string {
	r := newRig(t)
	p, s := r.fill("q", "1", "2", "3")
	c := &afterDischarge{pair: p, session: s, control: p.coordinator(s), consumer: p.receiver(s, "q", 0)}
	id := c.control.declare()
	c.nextTx = c.control.declare()
	p.sendIn(id, p.sender(s, "out"), "result")
	if f.acquires {
		p.acquire(c.consumer, 1, id)
		c.first = p.want("1")[0].d
	} else {
		setCredit(t, c.consumer, 1, false)
		c.first = p.want("1")[0].d
		c.first.Dispose(inTx(id, &amqp.Accepted{}), false)
	}
	r.pump()

	r.log.held = !waits
	const wrongCount = 9
	c.control.dischargeWith(id, !f.commitFails, wrongCount)
	f.do(c)
	r.pump()
	if c.consumer != nil {
		setCredit(t, c.consumer, 3, false)
		r.pump()
	}
	r.log.held = false
	r.pump()
	if c.consumer == nil {
		p.receiver(c.session, "q", 3)
	}
	return fmt.Sprintf("received %s, queue %s, dead letters %s, first settled %v",
		texts(p.received()), r.depth("q"), r.depth("DLQ.q"), c.first.Settled)
}

// attachWithCredit sends the attach of a receiver that settles at its commit, and two credits, without waiting.
func (p *pair) attachWithCredit(s *engine.Session, address string) *engine.Link {
	a := receiverAttach("early-"+address, address)
	a.Properties = message.Map{{Key: amqp.PropSettlesAtCommit, Value: true}}
	l, err := s.Attach(*a)
	testkit.Must(p.r.t, err)
	testkit.Must(p.r.t, l.SetCredit(2, false))
	return l
}

func TestCreditBehindAnAttachSharesItsRecord(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1", "2", "3")
	before := r.log.bodies
	p.attachWithCredit(s, "q")
	p.want("1 2")
	if got := r.log.bodies - before; got != 1 {
		t.Errorf("the first messages took %d records, want 1", got)
	}
}

func TestCreditOfAReceiverThatNeverOpensTakesNoMessage(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1", "2", "3")
	p.attachWithCredit(s, "topic://q")
	p.find(engine.LinkDetached)
	r.log.held = true
	l := p.attachWithCredit(s, "q")
	r.pump()
	testkit.Must(t, l.Detach(true, nil))
	r.pump()
	r.log.held = false
	other := r.open("other")
	other.receiver(other.begin(), "q", 3)
	if !other.want("1 2 3")[0].head.FirstAcquirer {
		t.Error("a message that was never written is marked as redelivered")
	}
}
