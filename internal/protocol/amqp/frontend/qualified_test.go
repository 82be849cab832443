package frontend

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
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
	p.receiver(p.begin(), "plain", 0)
	for _, tc := range []struct {
		a    *amqp.Attach
		want message.Symbol
	}{
		{receiverAttach("r", "t::sub"), amqp.ErrCondResourceLocked},
		{receiverAttach("r", "t::plain"), amqp.ErrCondNotFound},
		{receiverAttach("r", "plain::x"), amqp.ErrCondNotFound},
		{receiverAttach("r", "queue://none::x"), amqp.ErrCondNotFound},
		{receiverAttach("r", "q?consumer.prefetchSize=1&consumer.exclusive=true"), amqp.ErrCondNotImplemented},
		{receiverAttach("r", "t::s?consumer.exclusive=true"), amqp.ErrCondNotImplemented},
		{receiverAttach("r", "t::s,queue://q"), amqp.ErrCondNotImplemented},
		{receiverAttach("r", "Consumer.a.VirtualTopic.X"), amqp.ErrCondNotFound},
		{receiverAttach("r", "Consumer.a.VirtualTopic.X,Y?consumer.prefetchSize=1"), amqp.ErrCondNotFound},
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
	if n := len(r.log.Machine.Queues()); n != 3 {
		t.Fatalf("%d addresses", n)
	}
	relay := p.sender(p.begin(), "")
	d := p.send(relay, engine.Transfer{
		Payload: [][]byte{message.AppendProperties(nil, &message.Properties{To: "t::sub"}), text("x")},
	})
	r.pump()
	_ = wantRejected(t, d, amqp.ErrCondNotFound) // it has checked the condition
}

func TestConsumerOfAMissingSubscriptionCreatesIt(t *testing.T) {
	for source, topic := range map[string]string{
		"t::billing":                   "t",
		"topic://t::t":                 "t",
		"topic://prices.#::billing":    "prices.eu",
		"t::a?consumer.prefetchSize=1": "t",
		"queue://Consumer.a.VirtualTopic.X?consumer.prefetchSize=16": "VirtualTopic.X",
		"queue://VirtualTopic.X::Consumer.a.VirtualTopic.X":          "VirtualTopic.X",
	} {
		t.Run(source, func(t *testing.T) {
			r := newRig(t)
			first, second := r.open("first"), r.open("second")
			l := first.receiver(first.begin(), source, 0)
			testkit.Must(t, l.Detach(true, nil))
			first.sendText(first.sender(first.begin(), "topic://"+topic), "1", "2")
			r.pump()
			for want, p := range []*pair{first, second} { // they share it, and it has outlived its creator
				p.receiver(p.begin(), source, 1)
				r.pump()
				p.want(fmt.Sprint(want + 1))
			}
		})
	}
}

func TestBrowserOfAVirtualQueueIsEmptyUntilItHasASubscription(t *testing.T) {
	const queue = "Consumer.a.VirtualTopic.X"
	r := newRig(t)
	p := r.open("app")
	early := p.receiver(p.begin(), queue, 0, copying, func(a *amqp.Attach) { a.Name = "early" })
	testkit.Must(t, early.SetCredit(5, true))
	r.pump()
	if credit, addresses := early.Credit(), len(r.log.Machine.Queues()); credit != 0 || addresses != 0 {
		t.Fatalf("the drain has left credit %d, and there are %d addresses", credit, addresses)
	}
	testkit.Must(t, p.receiver(p.begin(), queue+"?consumer.prefetchSize=1", 0).Detach(true, nil))
	p.sendText(p.sender(p.begin(), "topic://VirtualTopic.X"), "1")
	p.receiver(p.begin(), queue, 1, copying)
	r.pump()
	p.want("1")
}

func TestEarlyCreditReachesANewSubscription(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	a := receiverAttach("r", "t::new")
	a.Properties = message.Map{{Key: amqp.PropSettlesAtCommit, Value: true}}
	l, err := p.begin().Attach(*a)
	testkit.Must(t, err)
	testkit.Must(t, l.SetCredit(1, false))
	r.pump()
	p.sendText(p.sender(p.begin(), "t"), "1")
	r.pump()
	p.want("1")
}

func TestNewSubscriptionKeepsTheSelectorOnlyOfATopicsConsumer(t *testing.T) {
	for source, want := range map[string]string{"topic://t::s": "", "queue://t::s": "other"} {
		r := newRig(t)
		p := r.open("app")
		to := p.sender(p.begin(), "topic://t")
		p.receiver(p.begin(), source, 0, func(a *amqp.Attach) {
			selector := &message.Described{Descriptor: amqp.FilterSelector, Value: "colour = 'red'"}
			a.Name, a.Source.Filter = "red", message.Map{{Key: message.Symbol("s"), Value: selector}}
		})
		p.sendText(to, "other")
		p.receiver(p.begin(), source, 1)
		r.pump()
		p.want(want)
	}
}

func TestEarlyReaderGetsTheSelectorThatAnOperatorAdds(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	to := p.sender(p.begin(), "topic://t")
	p.receiver(p.begin(), "t::s", 2)
	urgent, err := selector.Parse("JMSPriority > 4")
	testkit.Must(t, err)
	r.operate(&command.SubscriptionCreate{
		Topic: "t", User: command.Anonymous, Name: "s", Shared: true, Filter: urgent.AppendTo(nil),
	})
	p.sendText(to, "ordinary")
	r.pump()
	p.want("")
}

func TestNewSubscriptionNeverReplacesAnother(t *testing.T) {
	r := newRig(t)
	p := r.open("app")
	testkit.Must(t, p.receiver(p.begin(), "t::audit", 0).Detach(true, nil))
	p.sendText(p.sender(p.begin(), "t"), "kept")
	if got := p.refusal(receiverAttach("r", "other::audit")); got != amqp.ErrCondPreconditionFailed {
		t.Fatalf("refused with %q", got)
	}
	p.receiver(p.begin(), "t::audit", 1)
	r.pump()
	p.want("kept")
}

func TestNewSubscriptionFollowsPoliciesAndPermissions(t *testing.T) {
	r := newRigAsAlice(t, 0)
	r.operate(&command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
		Access: command.Access{Grants: []command.Grant{
			{Pattern: "open", Perms: command.PermConsume},
			{Pattern: "missing", Perms: command.PermConsume},
			{Pattern: "fixed.#", Perms: command.PermConsume | command.PermCreate},
			{Pattern: "Consumer.#", Perms: command.PermConsume},
		}},
	})
	r.operate(&command.PolicyPut{Pattern: "fixed.#", Values: []command.PolicyValue{{Setting: command.AutoCreate}}})
	for _, topic := range []string{"open", "fixed.t", "secret"} {
		r.operate(&command.QueueCreate{Name: topic, Routing: command.Multicast})
	}
	p := r.open("app")
	for source, want := range map[string]message.Symbol{
		"open::a": "", "open?consumer.prefetchSize=1": "",
		"missing::b": amqp.ErrCondNotFound, "fixed.t::c": amqp.ErrCondNotFound, "fixed.missing::d": amqp.ErrCondNotFound,
		"secret::e": amqp.ErrCondUnauthorizedAccess, "secret?consumer.prefetchSize=1": amqp.ErrCondUnauthorizedAccess,
		"Consumer.a.VirtualTopic.X?consumer.prefetchSize=1": amqp.ErrCondUnauthorizedAccess,
	} {
		if got := p.refusal(receiverAttach(source, source)); got != want {
			t.Errorf("%s: refused with %q, want %q", source, got, want)
		}
	}
}

func TestSenderWithHintsReachesTheConsumerThatCameFirst(t *testing.T) {
	const hinted = "jobs?consumer.prefetchSize=10"
	r := newRig(t)
	p := r.open("app")
	p.receiver(p.begin(), hinted, 1)
	p.sendText(p.sender(p.begin(), hinted), "1")
	r.pump()
	p.want("1")
}

func TestSenderWithHintsNeedsOnlyThePermissionOnThePlainName(t *testing.T) {
	r := newRigAsAlice(t, 0)
	r.operate(&command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
		Access: command.Access{Grants: []command.Grant{{Pattern: "jobs", Perms: command.PermSend}}},
	})
	r.operate(&command.QueueCreate{Name: "jobs"})
	p := r.open("app")
	for _, name := range []string{"jobs", "jobs::jobs"} {
		p.sendText(p.sender(p.begin(), name+"?consumer.prefetchSize=1"), "1")
	}
	r.wantDepth("jobs", "2/0")
}

func TestHintsGiveNoPermissionToSend(t *testing.T) {
	const hinted = "secret?consumer.prefetchSize=1"
	r := newRigAsAlice(t, 0)
	r.operate(&command.AccessPut{
		Subject: command.Subject{Name: "alice"}, Revision: command.AnyRevision,
		Access: command.Access{Grants: []command.Grant{{Pattern: "*.*", Perms: command.PermSend | command.PermCreate}}},
	})
	r.operate(&command.QueueCreate{Name: "secret"})
	p := r.open("app")
	if got := p.refusal(senderAttach("s", hinted)); got != amqp.ErrCondUnauthorizedAccess {
		t.Errorf("the sender is refused with %q", got)
	}
	s := p.begin()
	relay, control := p.sender(s, ""), p.coordinator(s)
	direct := p.send(relay, engine.Transfer{Payload: [][]byte{addressedTo(hinted, "x")}})
	r.pump()
	_ = wantRejected(t, direct, amqp.ErrCondUnauthorizedAccess) // it has checked the condition
	id := control.declare()
	p.relayIn(id, relay, hinted)
	control.discharge(id, false)
	r.pump()
	r.wantDepth("secret", "0/0")
}
