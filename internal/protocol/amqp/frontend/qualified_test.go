package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testkit"
)

// durableAs makes a receiver ask for a durable subscription with the given name.
func durableAs(name string) func(*amqp.Attach) {
	return func(a *amqp.Attach) {
		a.Name = name
		a.Source.Durable, a.Source.ExpiryPolicy, a.Source.Capabilities = amqp.DurabilityUnsettledState, amqp.ExpiryNever,
			[]message.Symbol{amqp.CapTopic}
	}
}

// A subscription can be read as topic::subscription, whether the client calls that a queue or a topic. Closing
// such a link does not delete it. queue::queue names a queue.
func TestQualifiedAddresses(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	s := p.begin()
	l := p.receiver(s, "t", 0, durableAs("sub"))
	testkit.Must(t, l.Detach(false, nil))
	testkit.Must(t, s.End(nil))
	to := p.sender(p.begin(), "topic://t")
	p.sendText(to, "1", "2", "3")
	r.pump()
	other := r.open("ops")
	x := other.begin()
	browser := other.receiver(x, "t::app.sub", 9, copying, func(a *amqp.Attach) {
		a.Source.Capabilities = []message.Symbol{amqp.CapQueue}
	})
	other.want("1 2 3")
	testkit.Must(t, browser.Detach(true, nil))
	for _, kind := range []message.Symbol{amqp.CapQueue, amqp.CapTopic} {
		l := other.receiver(x, "t::app.sub", 1, func(a *amqp.Attach) {
			a.Name, a.Source.Capabilities = string(kind), []message.Symbol{kind}
		})
		r.pump()
		got := other.want(map[message.Symbol]string{amqp.CapQueue: "1", amqp.CapTopic: "2"}[kind])
		got[0].d.Dispose(&amqp.Accepted{}, true)
		testkit.Must(t, l.Detach(true, nil))
		r.pump()
	}
	p.receiver(p.begin(), "t", 5, durableAs("sub"))
	r.pump()
	p.want("3")

	same := other.sender(x, "q::q")
	other.sendText(same, "a")
	other.receiver(x, "queue://q::q", 5)
	r.pump()
	other.want("a")
	r.wantDepth("q", "1/1")
}

func TestQualifiedRefusals(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	p.receiver(p.begin(), "t", 0, durableAs("sub"))
	p.receiver(p.begin(), "sub", 0) // an unrelated queue with the name of the subscription
	browse := receiverAttach("b", "none::x")
	copying(browse)
	browseNone := receiverAttach("b", "t::none")
	copying(browseNone)
	for _, tc := range []struct {
		a    *amqp.Attach
		want message.Symbol
	}{
		{receiverAttach("r", "t::sub"), amqp.ErrCondResourceLocked},
		{receiverAttach("r", "t::none"), amqp.ErrCondNotFound},
		{receiverAttach("r", "none::x"), amqp.ErrCondNotFound},
		{receiverAttach("r", "topic://none::none"), amqp.ErrCondNotFound},
		{receiverAttach("r", "::x"), amqp.ErrCondInvalidField},
		{receiverAttach("r", "t::"), amqp.ErrCondInvalidField},
		{browse, amqp.ErrCondNotFound},
		{browseNone, amqp.ErrCondNotFound},
		{senderAttach("s", "t::sub"), amqp.ErrCondNotFound},
		{senderAttach("s", "t::t"), amqp.ErrCondNotAllowed},
	} {
		if got := p.refusal(tc.a); got != tc.want {
			t.Errorf("%+v %+v: refused with %q, want %s", tc.a.Source, tc.a.Target, got, tc.want)
		}
	}
	if n := len(r.log.Machine.Queues()); n != 2 {
		t.Fatalf("%d addresses", n)
	}
	relay := p.sender(p.begin(), "")
	d := p.send(relay, engine.Transfer{
		Payload: [][]byte{message.AppendProperties(nil, &message.Properties{To: "t::sub"}), text("x")},
	})
	r.pump()
	_ = wantRejected(t, d, amqp.ErrCondNotFound) // it has checked the condition
}
