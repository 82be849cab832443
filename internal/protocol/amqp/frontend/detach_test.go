package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// durable makes an attach that of a durable subscription.
func durable(a *amqp.Attach) {
	a.Name = "news"
	a.Source.Durable, a.Source.ExpiryPolicy = amqp.DurabilityUnsettledState, amqp.ExpiryNever
	a.Source.Capabilities = []message.Symbol{amqp.CapTopic}
}

// A client leaves a durable subscription while messages are on their way to it, and attaches it again in the same session: they come over the new link. What it
// settles before that counts (conformance.md row 69), and what it has in a transaction stays there.
func TestLeftSubscriptionGoesOn(t *testing.T) {
	r := newRig(t)
	p, publisher := r.open("app"), r.open("publisher")
	s := p.begin()
	l := p.receiver(s, "prices", 10, durable)
	k := p.coordinator(s)
	id := k.declare()
	out := publisher.sender(publisher.begin(), "prices")
	publisher.sendText(out, "1", "2", "3")
	m := p.want("1 2 3")
	m[0].d.Dispose(inTx(id, &amqp.Accepted{}), true)
	r.pump()
	p.deaf = true
	publisher.sendText(out, "4", "5")
	_ = l.Detach(false, nil)
	m[1].d.Dispose(&amqp.Accepted{}, true)
	r.pump()
	p.deaf = false
	p.find(engine.LinkDetached)
	p.receiver(s, "prices", 10, durable)
	again := p.want("3 4 5")
	if again[0].head.FirstAcquirer || again[0].head.DeliveryCount != 0 {
		t.Errorf("%+v", again[0].head)
	}
	k.rollback(id)
	p.want("1")
}

// A client that ends its durable subscription hears of it once the log has it: a failover can't bring the subscription back then. What ends nothing is answered at
// once.
func TestUnsubscribedIsInTheLog(t *testing.T) {
	for name, c := range map[string]struct {
		closed, durable, waits bool
	}{"ended": {true, true, true}, "left": {false, true, false}, "a queue's receiver": {closed: true}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			p := r.open("app")
			l := p.receiver(p.begin(), map[bool]string{true: "prices", false: "q"}[c.durable], 1, func(a *amqp.Attach) {
				if c.durable {
					durable(a)
				}
			})
			r.log.held = true
			_ = l.Detach(c.closed, nil)
			r.pump()
			if l.Detached() == c.waits {
				t.Fatalf("answered: %v, before the log has it", !c.waits)
			}
			r.log.held = false
			r.pump()
			if !l.Detached() {
				t.Fatal("no answer")
			}
		})
	}
}

// [3.3]: a link is ended here before its client has heard that an outcome is applied, and the connection is lost before it hears of that: it is told when it
// resumes, and what it still had is its.
func TestResultsOutliveADetach(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2")
	c := r.ours()
	c.p.receiver(c.s, "q", 5, second)
	m := c.p.want("1 2")
	c.p.deaf = true
	m[0].d.Dispose(&amqp.Accepted{}, false)
	r.wantDepth("q", "1/1")
	c.p.amqp.detach(c.p.amqp.names[linkKey{"r", amqp.RoleSender}], *refuse(amqp.ErrCondInternalError, "a test"))
	r.pump()
	c.back()
	a := receiverAttach("r", "q")
	second(a)
	a.Unsettled = []amqp.Unsettled{{Tag: m[0].d.Tag(), State: &amqp.Accepted{}}, {Tag: m[1].d.Tag()}}
	_, ev := c.p.attach(c.s, a)
	if u := ev.Attach.Unsettled; len(u) != 2 || !amqp.IsOutcome(u[0].State) || u[1].State != nil {
		t.Fatalf("the answer knows %v", u)
	}
}

// C9 [1.6]: a link with numbers is ended here, and its connection is lost before its client reads that. Attached again it knows what was stored, so that a
// resend isn't stored twice. Where the client has answered, its numbers are forgotten.
func TestNumbersOutliveADetach(t *testing.T) {
	for name, c := range map[string]struct {
		fault, hears bool
		known        int
	}{"not heard of": {known: 1}, "a fault, not heard of": {fault: true, known: 1}, "heard of": {hears: true}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			x := r.ours()
			out := x.p.sender(x.s, "q", numbered, named("s"))
			x.p.deaf = true
			x.p.send(out, engine.Transfer{Tag: number(1), Payload: [][]byte{text("1")}})
			r.wantDepth("q", "1/0")
			if c.fault { // without a delivery-id
				x.p.up = amqp.AppendTransfer(x.p.up, x.s.Channel(), &amqp.Transfer{DeliveryTag: number(2)}, text("2"))
			} else {
				x.p.amqp.detach(x.p.amqp.names[linkKey{"s", amqp.RoleReceiver}], *refuse(amqp.ErrCondInternalError, "a test"))
			}
			r.pump()
			if c.hears {
				x.p.deaf = false
				x.p.wantDetached(out, amqp.ErrCondInternalError)
				_ = out.Detach(true, nil)
				r.pump()
			}
			x.back()
			a := senderAttach("s", "q")
			numbered(a)
			a.Unsettled = []amqp.Unsettled{{Tag: number(1)}}
			_, ev := x.p.attach(x.s, a)
			if m := ev.Attach.Unsettled; len(m) != c.known || c.known == 1 && !amqp.IsOutcome(m[0].State) {
				t.Fatalf("the answer knows %v", m)
			}
		})
	}
}
