package frontend

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// dynamicSource returns the Attach of a receiver that creates a temporary queue. change may be nil.
func dynamicSource(change func(*amqp.Source)) *amqp.Attach {
	a := receiverAttach("temporary", "")
	a.Source = &amqp.Source{Dynamic: true}
	if change != nil {
		change(a.Source)
	}
	return a
}

// dynamicTarget is like dynamicSource for a sender. If change is nil, it matches what Qpid JMS sends.
func dynamicTarget(change func(*amqp.Target)) *amqp.Attach {
	a := senderAttach("creator", "")
	a.Target = &amqp.Target{
		Dynamic: true, ExpiryPolicy: amqp.ExpiryLinkDetach, DynamicNodeProperties: lifetime(amqp.DeleteOnClose),
		Capabilities: []message.Symbol{amqp.CapTemporaryQueue},
	}
	if change != nil {
		change(a.Target)
	}
	return a
}

func lifetime(p amqp.LifetimePolicy) message.Map {
	return message.Map{{Key: amqp.PropLifetimePolicy, Value: p}}
}

// wantLifetime checks that the node properties consist of the given lifetime policy.
func wantLifetime(t *testing.T, m message.Map, want amqp.LifetimePolicy) {
	t.Helper()
	if p, ok := amqp.LifetimePolicyOf(m); !ok || p != want || len(m) != 1 {
		t.Fatalf("dynamic-node-properties %v", m)
	}
}

// The answer describes the real terminus. The queue is deleted when its link is detached or closed, or its
// session ends.
//
// Rows 37.
func TestDynamicTermini(t *testing.T) {
	r := newRig(t)
	p, other := r.open("owner"), r.open("other")
	s := p.begin()
	for _, closed := range []bool{true, false} {
		l, ev := p.attach(s, dynamicSource(func(x *amqp.Source) { x.Timeout = 7 }))
		source := ev.Attach.Source
		if !source.Dynamic || !strings.HasPrefix(source.Address.V, command.TemporaryQueuePrefix) || source.ExpiryPolicy != amqp.ExpiryLinkDetach || source.Timeout != 0 {
			t.Fatalf("%+v", source)
		}
		wantLifetime(t, source.DynamicNodeProperties, amqp.DeleteOnClose)
		testkit.Must(t, l.SetCredit(5, false))
		to := other.sender(other.begin(), source.Address.V)
		other.sendText(to, "a", "b")
		r.pump()
		p.want("a b")
		testkit.Must(t, l.Detach(closed, nil))
		r.pump()
		if n := len(r.log.Machine.Queues()); n != 0 {
			t.Fatalf("closed %v: %d queues are left", closed, n)
		}
		other.wantDetached(to, amqp.ErrCondResourceDeleted)
		if p.fe.Usage().Consumers != 0 {
			t.Fatal("the gateway still has the link")
		}
	}
	l, ev := p.attach(s, dynamicTarget(nil))
	target := ev.Attach.Target
	wantLifetime(t, target.DynamicNodeProperties, amqp.DeleteOnClose)
	if !target.Dynamic || !symbolIn(target.Capabilities, amqp.CapTemporaryQueue) || target.ExpiryPolicy != amqp.ExpiryLinkDetach {
		t.Fatalf("%+v", target)
	}
	p.sendText(l, "by the link itself")
	r.pump()
	r.wantDepth(target.Address.V, "1/0")
	testkit.Must(t, s.End(nil))
	r.pump()
	if n := len(r.log.Machine.Queues()); n != 0 {
		t.Fatalf("%d queues are left", n)
	}
}

// A capability on either kind of terminus creates a temporary topic. Each of its consumers gets every message.
func TestDynamicTopic(t *testing.T) {
	r := newRig(t)
	p, other := r.open("owner"), r.open("other")
	s := p.begin()
	l, ev := p.attach(s, dynamicTarget(func(x *amqp.Target) { x.Capabilities = []message.Symbol{amqp.CapTemporaryTopic} }))
	target := ev.Attach.Target
	if !strings.HasPrefix(target.Address.V, command.TemporaryTopicPrefix) || !symbolIn(target.Capabilities, amqp.CapTemporaryTopic) {
		t.Fatalf("%+v", target)
	}
	as := func(a *amqp.Attach) { a.Source.Capabilities = []message.Symbol{amqp.CapTemporaryTopic} }
	p.receiver(s, target.Address.V, 5, as)
	p.receiver(s, target.Address.V, 5, func(a *amqp.Attach) { a.Name = "second" }, as)
	if got := other.refusal(receiverAttach("r", target.Address.V)); got != amqp.ErrCondResourceLocked {
		t.Fatalf("refused with %q", got)
	}
	to := other.sender(other.begin(), target.Address.V)
	other.sendText(to, "a", "b")
	r.pump()
	p.want("a b a b")
	testkit.Must(t, l.Detach(true, nil))
	r.pump()
	other.wantDetached(to, amqp.ErrCondResourceDeleted)
	m, ev := p.attach(s, dynamicSource(func(x *amqp.Source) {
		x.Capabilities, x.DynamicNodeProperties = []message.Symbol{amqp.CapTopic}, lifetime(amqp.DeleteOnNoLinks)
	}))
	source := ev.Attach.Source
	wantLifetime(t, source.DynamicNodeProperties, amqp.DeleteOnNoLinks)
	to = other.sender(other.begin(), source.Address.V)
	testkit.Must(t, m.Detach(true, nil))
	r.pump()
	if n := len(r.log.Machine.Queues()); n != 1 {
		t.Fatalf("%d nodes, one is in use", n)
	}
	testkit.Must(t, to.Detach(true, nil))
	r.pump()
	if n := len(r.log.Machine.Queues()); n != 0 {
		t.Fatalf("%d nodes are left", n)
	}
}

// Other connections may send to a temporary queue, over a link or the anonymous relay, but may not receive from
// it. Sending to a deleted one does not recreate it.
//
// Rows 38.
func TestTemporaryQueueOfAnother(t *testing.T) {
	r := newRig(t)
	p, other := r.open("owner"), r.open("other")
	s := p.begin()
	l, ev := p.attach(s, dynamicTarget(nil))
	name := ev.Attach.Target.Address.V
	if got := other.refusal(receiverAttach("r", name)); got != amqp.ErrCondResourceLocked {
		t.Fatalf("refused with %q", got)
	}
	browser := receiverAttach("b", name)
	browser.Source.DistributionMode = amqp.DistributionCopy
	if got := other.refusal(browser); got != amqp.ErrCondResourceLocked {
		t.Fatalf("the browser was refused with %q", got)
	}
	relay := other.sender(other.begin(), "")
	send := func() *engine.Delivery {
		return other.send(relay, engine.Transfer{
			Payload: [][]byte{message.AppendProperties(nil, &message.Properties{To: name}), text("x")},
		})
	}
	d := send()
	r.pump()
	wantState[*amqp.Accepted](t, d, true)
	p.receiver(s, name, 1, func(a *amqp.Attach) { a.Source.Capabilities = []message.Symbol{amqp.CapTemporaryQueue} })
	r.pump()
	p.want("x")
	testkit.Must(t, l.Detach(true, nil))
	r.pump()
	d = send()
	r.pump()
	wantRejected(t, d, amqp.ErrCondNotFound)
	if n := len(r.log.Machine.Queues()); n != 0 {
		t.Fatalf("%d queues", n)
	}
}

// Creating a temporary queue needs the permission to create queues. Its owner may receive from it without the
// permission to consume.
func TestPermissionsOfTemporaryQueues(t *testing.T) {
	rights := map[command.Permission]bool{command.PermSend: true}
	r := newRig(t, settings{Authorize: func(_ string, right command.Permission, _ string) bool { return rights[right] }})
	p := r.open("a")
	if got := p.refusal(dynamicSource(nil)); got != amqp.ErrCondUnauthorizedAccess {
		t.Fatalf("refused with %q", got)
	}
	rights[command.PermCreate] = true
	s := p.begin()
	_, ev := p.attach(s, dynamicTarget(nil))
	p.receiver(s, ev.Attach.Target.Address.V, 1)
	if got := p.refusal(receiverAttach("r", "q")); got != amqp.ErrCondUnauthorizedAccess {
		t.Fatalf("refused with %q", got)
	}
}

// Apache.NMS.AMQP writes its lifetime policy as a symbol.
func TestDefaultLifetimePolicyMayBeASymbol(t *testing.T) {
	p := newRig(t).open("app")
	for policy, want := range map[message.Symbol]message.Symbol{"delete-on-close": "", "never": amqp.ErrCondInvalidField} {
		a := dynamicTarget(func(x *amqp.Target) {
			x.DynamicNodeProperties = message.Map{{Key: amqp.PropLifetimePolicy, Value: policy}}
		})
		if got := p.refusal(a); got != want {
			t.Errorf("%s: refused with %q, want %q", policy, got, want)
		}
	}
}
