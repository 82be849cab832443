package amqp

import (
	"fmt"
	"testing"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// onTopic marks a terminus as a topic, and adds further capabilities.
func onTopic(more ...msgcodec.Symbol) func(*amqp.Attach) {
	return func(a *amqp.Attach) {
		list := append([]msgcodec.Symbol{amqp.CapTopic}, more...)
		if a.Role == amqp.RoleSender {
			a.Target.Capabilities = list
			return
		}
		a.Source.Capabilities, a.Source.DistributionMode = list, amqp.DistributionCopy
	}
}

// durable asks for a durable subscription, which has the link's name.
func durable(name string) func(*amqp.Attach) {
	return func(a *amqp.Attach) {
		a.Name, a.Source.Durable, a.Source.ExpiryPolicy = name, amqp.DurabilityUnsettledState, amqp.ExpiryNever
	}
}

func named(name string) func(*amqp.Attach) { return func(a *amqp.Attach) { a.Name = name } }

func container(id string) func(*amqp.Open) { return func(o *amqp.Open) { o.ContainerID = id } }

// publish sends texts to a topic, over a new connection.
func publish(t *testing.T, topic string, texts ...string) {
	t.Helper()
	p := open(t)
	l := p.begin().sender(topic, onTopic())
	for _, s := range texts {
		l.want(l.send(text(s)), &amqp.Accepted{})
	}
	p.close()
}

// wantTexts receives and accepts messages with the given texts, and checks with a drain that there are no more.
func (l *link) wantTexts(want ...string) {
	l.s.p.t.Helper()
	l.flow(uint32(len(want)) + 5)
	for _, s := range want {
		l.s.settle(l.receive().wantText(s).id, &amqp.Accepted{})
	}
	l.flow(5, func(f *amqp.Flow) { f.Drain = true })
	for {
		switch x := expectAny(l.s.p).(type) {
		case *amqp.Transfer:
			l.s.p.t.Fatalf("more than %q comes: %+v", want, x)
		case *amqp.Flow:
			if x.Handle.Set && x.Drain && x.LinkCredit.V == 0 {
				l.count = x.DeliveryCount.V
				return
			}
		}
	}
}

func expectAny(p *peer) amqp.Performative {
	_, body, _ := p.next()
	return body
}

// An address stays a queue or a topic. A sender or receiver that asks for the other kind, by capability or by
// prefix, is refused.
//
// Row 28.
func TestAttachToWrongKindOfAddressIsRefused(t *testing.T) {
	queue, topic := filled(t, "a"), queueName(t)
	publish(t, topic)
	p := open(t)
	s := p.begin()
	as := func(a *amqp.Attach, f func(*amqp.Attach)) *amqp.Attach { f(a); return a }
	asQueue := func(a *amqp.Attach) {
		if a.Role == amqp.RoleSender {
			a.Target.Capabilities = []msgcodec.Symbol{amqp.CapQueue}
		} else {
			a.Source.Capabilities = []msgcodec.Symbol{amqp.CapQueue}
		}
	}
	for _, a := range []*amqp.Attach{
		as(receiverAttach(queue), onTopic()), as(senderAttach(queue), onTopic()), receiverAttach("topic://" + queue), senderAttach("jms.topic." + queue),
		as(receiverAttach(topic), asQueue), as(senderAttach(topic), asQueue), receiverAttach("queue://" + topic), senderAttach("/queue/" + topic),
	} {
		s.refused(a, amqp.ErrCondNotAllowed)
	}
	s.receiver("queue://" + queue).wantTexts("a")
	r := s.receiver(topic) // without a kind, the address is taken as it is
	publish(t, topic, "b")
	r.wantTexts("b")
	p.closeExpectingNothing()
}

// A no-local subscription does not get its container's messages, from any connection, even while others are
// waiting.
//
// Row 34.
func TestNoLocalHidesAContainersOwnMessages(t *testing.T) {
	topic, id := queueName(t), queueName(t)
	p, other := open(t, container(id)), open(t, container(id))
	s := p.begin()
	noLocal := func(a *amqp.Attach) {
		a.Source.Filter = msgcodec.Map{{Key: msgcodec.Symbol("no-local"), Value: &msgcodec.Described{
			Descriptor: amqp.FilterNoLocalCode, Value: msgcodec.List{},
		}}}
	}
	r, all := s.receiver(topic, onTopic(), noLocal), s.receiver(topic, onTopic())
	if got := r.attach.Source.Filter; len(got) != 1 {
		t.Errorf("the answer has the filters %v", got)
	}
	l, m := s.sender(topic, onTopic()), other.begin().sender(topic, onTopic())
	l.want(l.send(text("1")), &amqp.Accepted{})
	publish(t, topic, "2")
	m.want(m.send(text("3")), &amqp.Accepted{})
	publish(t, topic, "4")
	l.want(l.send(text("5")), &amqp.Accepted{})
	r.wantTexts("2", "4")
	all.wantTexts("1", "2", "3", "4", "5")
	l.want(l.send(text("6")), &amqp.Accepted{})
	r.wantTexts()
	p.close()
	other.close()
}

// Every plain consumer of a topic gets the messages that are sent while it is attached. Without consumers,
// nothing is kept.
//
// Row 73.
func TestTopicConsumerGetsMessagesWhileAttached(t *testing.T) {
	topic := queueName(t)
	publish(t, topic, "before")
	p := open(t)
	s := p.begin()
	a, b := s.receiver(topic, onTopic()), s.receiver(topic, onTopic())
	if got := a.attach.Source.Capabilities; len(got) != 1 || got[0] != amqp.CapTopic {
		t.Errorf("the answer has the capabilities %v", got)
	}
	publish(t, topic, "1", "2")
	a.wantTexts("1", "2")
	b.flow(1)
	s.settle(b.receive().wantText("1").id, &amqp.Released{})
	b.wantTexts("1", "2") // the released message returns to this consumer only
	a.detach(true)
	publish(t, topic, "3")
	b.wantTexts("3")
	again := s.receiver(topic, onTopic())
	again.wantTexts()
	p.close()
	q := open(t)
	c := q.begin().receiver(topic, onTopic())
	c.wantTexts()
	q.close()
}

// A durable subscription keeps new and unsettled messages after a detach, and after a lost connection.
//
// Row 74.
func TestDurableSubscriptionOutlivesItsConsumer(t *testing.T) {
	topic, id := queueName(t), queueName(t)
	p := open(t, container(id))
	r := p.begin().receiver(topic, onTopic(), durable("sub"))
	if got := r.attach.Source; got.Durable != amqp.DurabilityUnsettledState || got.ExpiryPolicy != amqp.ExpiryNever {
		t.Errorf("the answer's source is %+v", got)
	}
	publish(t, topic, "1", "2")
	r.flow(2)
	m := r.receive().wantText("1")
	r.receive().wantText("2")
	r.s.settle(m.id, &amqp.Accepted{})
	r.detach(false)
	r.s.end()
	publish(t, topic, "3")
	s := p.begin()
	r = s.receiver(topic, onTopic(), durable("sub"))
	r.flow(1)
	r.receive().wantText("2")
	_ = p.nc.Close()
	publish(t, topic, "4")
	p = open(t, container(id))
	r = p.begin().receiver(topic, onTopic(), durable("sub"))
	r.wantTexts("2", "3", "4")
	r.detach(true) // deletes the subscription
	publish(t, topic, "5")
	r = p.begin().receiver(topic, onTopic(), durable("sub"))
	r.wantTexts()
	p.close()
}

// A JMS client that attaches with another topic or selector recreates a durable subscription, unless it is in use.
//
// Row 75.
func TestChangedDurableSubscriptionIsRecreated(t *testing.T) {
	topic, other, id := queueName(t), queueName(t), queueName(t)
	red := selecting(amqp.FilterKeyJMS, amqp.FilterSelectorCode, "colour = 'red'")
	p := open(t, container(id))
	s := p.begin()
	r := s.receiver(topic, onTopic(), durable("sub"))
	publish(t, topic, "1")
	q := open(t, container(id), func(o *amqp.Open) {
		o.Properties = msgcodec.Map{{Key: amqp.PropProduct, Value: "QpidJMS"}}
	})
	a := receiverAttach(topic)
	onTopic()(a)
	durable("sub")(a)
	red(a)
	z := q.begin()
	z.refused(a, amqp.ErrCondResourceLocked)
	r.detach(false)
	s.end()
	_ = p.begin().refused(a, amqp.ErrCondNotAllowed) // other clients may not drop the message
	changed := z.receiver(topic, onTopic(), durable("sub"), red)
	changed.wantTexts() // the old subscription's message is deleted with it
	l := z.sender(topic, onTopic())
	for i, colour := range []string{"blue", "red"} {
		l.want(l.send(coloured(colour, fmt.Sprint(i))), &amqp.Accepted{})
	}
	changed.wantTexts("1")
	changed.detach(false)
	z.end()
	moved := q.begin().receiver(other, onTopic(), durable("sub"))
	publish(t, topic, "2")
	publish(t, other, "3")
	moved.wantTexts("3")
	p.close()
	q.close()
}

// sourcelessAttach returns an Attach that looks a durable subscription up by its name.
func sourcelessAttach(name string, capabilities ...msgcodec.Symbol) *amqp.Attach {
	a := amqp.NewAttach(name, amqp.RoleReceiver)
	a.Target, a.DesiredCapabilities = &amqp.Target{}, capabilities
	return a
}

// An Attach without a source finds a durable subscription, and closing that link deletes it. The Attach is
// refused if the subscription does not exist or is in use.
//
// Row 76.
func TestClosingItsLinkDeletesADurableSubscription(t *testing.T) {
	topic, id := queueName(t), queueName(t)
	p := open(t, container(id))
	s := p.begin()
	_ = s.refused(sourcelessAttach("sub"), amqp.ErrCondNotFound)
	r := s.receiver(topic, onTopic(), durable("sub"))
	z := p.begin()
	_ = z.refused(sourcelessAttach("other"), amqp.ErrCondNotFound)
	q := open(t, container(id))
	y := q.begin()
	_ = y.refused(sourcelessAttach("sub"), amqp.ErrCondResourceLocked)
	otherContainer := open(t)
	_ = otherContainer.begin().refused(sourcelessAttach("sub"), amqp.ErrCondNotFound)
	r.detach(false)
	s.end()
	publish(t, topic, "1")
	found := y.attached(sourcelessAttach("sub"))
	if got := found.attach.Source; got == nil || got.Address.V != topic || got.Durable == amqp.DurabilityNone || got.ExpiryPolicy != amqp.ExpiryNever {
		t.Fatalf("the answer's source is %+v", got)
	}
	found.flow(5)
	found.detach(true)
	_ = y.refused(sourcelessAttach("sub"), amqp.ErrCondNotFound)
	y.receiver(topic, onTopic(), durable("sub")).wantTexts()
	p.close()
	q.close()
	otherContainer.close()
}

// The consumers of a shared durable subscription divide its messages. A global one is shared across containers.
//
// Row 77.
func TestDurableSubscriptionCanBeShared(t *testing.T) {
	topic, id := queueName(t), queueName(t)
	p := open(t, container(id))
	s := p.begin()
	shared := onTopic(amqp.CapShared)
	a, b := s.receiver(topic, shared, durable("sub")), s.receiver(topic, shared, durable("sub|2"))
	global := onTopic(amqp.CapShared, amqp.CapGlobal)
	g := s.receiver(topic, global, durable("sub|global"))
	q := open(t)
	y := q.begin()
	h := y.receiver(topic, global, durable("sub|global2"))
	a.flow(1)
	b.flow(1)
	publish(t, topic, "1", "2")
	got := map[string]bool{}
	for range 2 {
		m := a.receive() // from either link
		got[m.text()] = true
		s.settle(m.id, &amqp.Accepted{})
	}
	if !got["1"] || !got["2"] {
		t.Errorf("the shared one got %v", got)
	}
	g.flow(1)
	s.settle(g.receive().wantText("1").id, &amqp.Accepted{})
	h.wantTexts("2")
	p.close() // ends a, b and g
	publish(t, topic, "3")
	h.wantTexts("3")
	y.receiver(topic, shared, durable("sub")).wantTexts() // a new subscription, in another container
	p = open(t, container(id))
	s = p.begin()
	s.receiver(topic, shared, durable("sub")).wantTexts("3")
	p.close()
	q.close()
}

// Row 78.
func TestSharedSubscriptionEndsWithItsLastConsumer(t *testing.T) {
	topic := queueName(t)
	p := open(t)
	s := p.begin()
	shared := onTopic(amqp.CapShared)
	a, b := s.receiver(topic, shared, named("sub|volatile1")), s.receiver(topic, shared, named("sub|volatile2"))
	publish(t, topic, "1", "2")
	a.flow(1)
	s.settle(a.receive().wantText("1").id, &amqp.Accepted{})
	a.detach(true)
	publish(t, topic, "3")
	b.wantTexts("2", "3")
	b.detach(true)
	publish(t, topic, "4")
	s.receiver(topic, shared, named("sub|volatile3")).wantTexts()
	p.close()
}

// Another connection of the same container takes an unshared durable subscription over. Another container has
// its own subscription of that name.
//
// Row 79.
func TestSameContainerTakesOverADurableSubscription(t *testing.T) {
	topic, id := queueName(t), queueName(t)
	p, q, other := open(t, container(id)), open(t, container(id)), open(t)
	r := p.begin().receiver(topic, onTopic(), durable("sub"))
	others := other.begin().receiver(topic, onTopic(), durable("sub"))
	publish(t, topic, "1", "2")
	r.flow(1)
	r.receive().wantText("1")
	taken := q.begin().receiver(topic, onTopic(), durable("sub"))
	r.wantDetach(amqp.ErrCondStolen)
	taken.wantTexts("1", "2")
	others.wantTexts("1", "2")
	for _, x := range []*peer{p, q, other} {
		x.close()
	}
}

// The relay refuses to send to a queue as a topic, or the reverse. It creates a new address as the kind that
// the message names.
//
// Row 28.
func TestRelayToWrongKindOfAddressIsRejected(t *testing.T) {
	q, topic := queueName(t), queueName(t)
	put(t, q, "a")
	p := open(t)
	l := p.begin().sender("")
	l.wantRejected(l.send(addressed("topic://"+q, "x")), amqp.ErrCondNotAllowed)
	l.want(l.send(addressed("queue://"+q, "b")), &amqp.Accepted{})
	l.want(l.send(addressed("topic://"+topic, "x")), &amqp.Accepted{})
	l.wantRejected(l.send(addressed("queue://"+topic, "x")), amqp.ErrCondNotAllowed)
	p.close()
	wantQueue(t, q, "a", "b")
}
