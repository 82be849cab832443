package amqp

import (
	"strings"
	"testing"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// kinds maps the capability that creates a temporary node to the prefix of its address.
var kinds = map[msgcodec.Symbol]string{amqp.CapTemporaryQueue: "temp-queue:", amqp.CapTemporaryTopic: "temp-topic:"}

// creating makes a sender's Attach ask for a temporary node, as Qpid JMS does.
func creating(kind msgcodec.Symbol) func(*amqp.Attach) {
	return func(a *amqp.Attach) {
		a.Target = &amqp.Target{
			Dynamic: true, ExpiryPolicy: amqp.ExpiryLinkDetach, Capabilities: []msgcodec.Symbol{kind},
			DynamicNodeProperties: msgcodec.Map{{Key: amqp.PropLifetimePolicy, Value: amqp.DeleteOnClose}},
		}
	}
}

// as sets the capability by which a receiver states the kind of its source.
func as(kind msgcodec.Symbol) func(*amqp.Attach) {
	return func(a *amqp.Attach) { a.Source.Capabilities = []msgcodec.Symbol{kind} }
}

// The answer gives the node's address. The node is deleted when its creating link, session or connection ends.
//
// Row 37.
func TestTemporaryNodeEndsWithItsLink(t *testing.T) {
	for kind, prefix := range kinds {
		for _, end := range []func(*link){
			func(l *link) { l.detach(true) }, func(l *link) { l.s.end() }, func(l *link) { l.s.p.close() }, func(l *link) { _ = l.s.p.nc.Close() },
		} {
			p, other := open(t), open(t)
			l := p.begin().sender("", creating(kind))
			target := l.attach.Target
			if policy, ok := amqp.LifetimePolicyOf(target.DynamicNodeProperties); !ok || policy != amqp.DeleteOnClose || !target.Dynamic || !strings.HasPrefix(target.Address.V, prefix) {
				t.Fatalf("the answer's target is %+v", target)
			}
			r := p.begin().receiver(target.Address.V, as(kind))
			s := other.begin()
			to := s.sender(target.Address.V)
			to.want(to.send(text("a")), &amqp.Accepted{})
			r.wantTexts("a")
			end(l)
			to.wantDetach(amqp.ErrCondResourceDeleted)
			s.refused(receiverAttach(target.Address.V), amqp.ErrCondNotFound)
			other.close()
		}
	}
}

// A receiver can create a temporary node too. With delete-on-no-links, the node lasts until its last link
// detaches.
//
// Row 37.
func TestTemporaryNodeCanLastUntilItsLastLink(t *testing.T) {
	for kind := range kinds {
		p, other := open(t), open(t)
		s := p.begin()
		l := s.receiver("", func(a *amqp.Attach) {
			a.Source = &amqp.Source{
				Dynamic: true, Capabilities: []msgcodec.Symbol{kind},
				DynamicNodeProperties: msgcodec.Map{{Key: amqp.PropLifetimePolicy, Value: amqp.DeleteOnNoLinks}},
			}
		})
		name := l.attach.Source.Address.V
		if policy, ok := amqp.LifetimePolicyOf(l.attach.Source.DynamicNodeProperties); !ok || policy != amqp.DeleteOnNoLinks {
			t.Fatalf("the answer's source is %+v", l.attach.Source)
		}
		x := other.begin()
		to := x.sender(name)
		l.detach(true)
		r := s.receiver(name)
		to.want(to.send(text("a")), &amqp.Accepted{})
		r.wantTexts("a")
		r.detach(true)
		to.want(to.send(text("b")), &amqp.Accepted{})
		to.detach(true)
		x.sender(queueName(t)) // waits until the detach is applied; an attach in the same entry would keep the node
		x.refused(senderAttach(name), amqp.ErrCondNotFound)
		p.close()
		other.close()
	}
}

// Only the owning connection may receive or browse, on any of its links. Every client may send.
//
// Row 38.
func TestOnlyItsOwnerReadsATemporaryNode(t *testing.T) {
	for kind := range kinds {
		p, other := open(t), open(t)
		s, x := p.begin(), other.begin()
		name := s.sender("", creating(kind)).attach.Target.Address.V
		a := receiverAttach(name)
		as(kind)(a)
		x.refused(a, amqp.ErrCondResourceLocked)
		r := s.receiver(name, as(kind))
		relay := x.sender("")
		relay.want(relay.send(addressed(name, "a")), &amqp.Accepted{})
		r.wantTexts("a")
		p.close()
		other.close()
	}
	p, other := open(t), open(t)
	name := p.begin().sender("", creating(amqp.CapTemporaryQueue)).attach.Target.Address.V
	a := receiverAttach(name)
	a.Source.DistributionMode = amqp.DistributionCopy
	other.begin().refused(a, amqp.ErrCondResourceLocked)
}

// Deleting a temporary node detaches its senders. Later attaches and relayed messages are refused.
//
// Row 39.
func TestDeletedTemporaryNodeRefusesSenders(t *testing.T) {
	for kind := range kinds {
		p, other := open(t), open(t)
		l := p.begin().sender("", creating(kind))
		name := l.attach.Target.Address.V
		s := other.begin()
		relay, to := s.sender(""), s.sender(name)
		l.detach(true)
		to.wantDetach(amqp.ErrCondResourceDeleted)
		a := senderAttach(name)
		a.Target.Capabilities = []msgcodec.Symbol{kind}
		s.refused(a, amqp.ErrCondNotFound)
		relay.wantRejected(relay.send(addressed(name, "late")), amqp.ErrCondNotFound)
		p.close()
		other.close()
	}
}
