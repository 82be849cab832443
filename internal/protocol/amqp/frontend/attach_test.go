package frontend

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// An invalid or unsupported attach is refused with a null terminus and a Detach with the error. It is never
// honoured in part.
//
// Rows 25.
func TestRefusedAttaches(t *testing.T) {
	rcv := func(f func(*amqp.Source)) *amqp.Attach {
		a := receiverAttach("r", "q")
		f(a.Source)
		return a
	}
	snd := func(f func(*amqp.Target)) *amqp.Attach {
		a := senderAttach("s", "q")
		f(a.Target)
		return a
	}
	held := senderAttach("s", "q")
	held.Unsettled = []amqp.Unsettled{{Tag: []byte("x")}}
	heldRcv := receiverAttach("r", "q")
	heldRcv.Unsettled = []amqp.Unsettled{{Tag: []byte("x")}}
	some, someRcv := senderAttach("s", "q"), receiverAttach("r", "q")
	some.IncompleteUnsettled, someRcv.IncompleteUnsettled = true, true
	selector := message.Map{
		{Key: amqp.FilterKeyJMS, Value: &message.Described{Descriptor: amqp.FilterSelectorCode, Value: "a="}},
	}
	for _, tc := range []struct {
		name string
		a    *amqp.Attach
		want message.Symbol
	}{
		{"filter", rcv(func(s *amqp.Source) { s.Filter = selector }), amqp.ErrCondInvalidField},
		{"a queue and a topic", rcv(func(s *amqp.Source) {
			s.Capabilities = []message.Symbol{amqp.CapTopic, amqp.CapQueue}
		}), amqp.ErrCondInvalidField},
		{"dynamic source with an address", rcv(func(s *amqp.Source) { s.Dynamic = true }), amqp.ErrCondInvalidField},
		{"durable dynamic source", dynamicSource(func(s *amqp.Source) { s.Durable = amqp.DurabilityUnsettledState }), amqp.ErrCondNotImplemented},
		{"a temporary queue and topic", dynamicSource(func(s *amqp.Source) {
			s.Capabilities = []message.Symbol{amqp.CapTemporaryTopic, amqp.CapTemporaryQueue}
		}), amqp.ErrCondInvalidField},
		{"a shared dynamic source", dynamicSource(func(s *amqp.Source) {
			s.Capabilities = []message.Symbol{amqp.CapTemporaryTopic, amqp.CapShared}
		}), amqp.ErrCondNotImplemented},
		{"no lifetime", dynamicSource(func(s *amqp.Source) {
			s.DynamicNodeProperties = message.Map{{Key: amqp.PropLifetimePolicy, Value: "for ever"}}
		}), amqp.ErrCondInvalidField},
		{"no address", rcv(func(s *amqp.Source) { s.Address = message.Opt[string]{} }), amqp.ErrCondInvalidField},
		{"reserved", rcv(func(s *amqp.Source) { s.Address = message.Some("$sys") }), amqp.ErrCondNotFound},
		{
			"reading outcomes", rcv(func(s *amqp.Source) { s.Address = message.Some(gateway.AddressOutcome) }),
			amqp.ErrCondNotAllowed,
		},
		{"control character", rcv(func(s *amqp.Source) { s.Address = message.Some("a\nb") }), amqp.ErrCondInvalidField},
		{"long", rcv(func(s *amqp.Source) { s.Address = message.Some(strings.Repeat("x", 256)) }), amqp.ErrCondInvalidField},
		{"prefix", rcv(func(s *amqp.Source) { s.Address = message.Some("topic://") }), amqp.ErrCondInvalidField},
		{"a prefix and another capability", rcv(func(s *amqp.Source) {
			s.Address, s.Capabilities = message.Some("topic://x"), []message.Symbol{amqp.CapQueue}
		}), amqp.ErrCondInvalidField},
		{"a queue's prefix, a topic's capability", snd(func(s *amqp.Target) {
			s.Address, s.Capabilities = message.Some("jms.queue.x"), []message.Symbol{amqp.CapTopic}
		}), amqp.ErrCondInvalidField},
		{"dynamic target with an address", snd(func(s *amqp.Target) { s.Dynamic = true }), amqp.ErrCondInvalidField},
		{"temporary topic", snd(func(s *amqp.Target) {
			s.Capabilities = []message.Symbol{amqp.CapTemporaryTopic}
		}), amqp.ErrCondNotFound},
		{"temporary queue", snd(func(s *amqp.Target) {
			s.Capabilities = []message.Symbol{amqp.CapTemporaryQueue}
		}), amqp.ErrCondNotFound},
		{"a temporary queue that isn't there", snd(func(s *amqp.Target) {
			s.Address = message.Some("temp-queue:0")
		}), amqp.ErrCondNotFound},
		{"nor to receive from", rcv(func(s *amqp.Source) { s.Address = message.Some("temp-queue:0") }), amqp.ErrCondNotFound},
		{"reserved target", snd(func(s *amqp.Target) { s.Address = message.Some("$oncemq.more") }), amqp.ErrCondNotFound},
		{"unsettled map of a plain sender", held, amqp.ErrCondNotImplemented},
		{"unsettled map of a plain receiver", heldRcv, amqp.ErrCondNotImplemented},
		{"a part of a sender's unsettled map", some, amqp.ErrCondNotImplemented},
		{"a part of a receiver's unsettled map", someRcv, amqp.ErrCondNotImplemented},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			p := r.open("a")
			if got := p.refusal(tc.a); got != tc.want {
				t.Fatalf("refused with %q, want %s", got, tc.want)
			}
			if n := len(r.log.Machine.Queues()); n != 0 {
				t.Fatal("a queue was created")
			}
			if p.fe.Usage().Consumers+p.fe.Usage().Producers+len(p.amqp.names) != 0 {
				t.Fatal("the link left state in the gateway")
			}
		})
	}
	r := newRig(t)
	p := r.open("a")
	null := senderAttach("s", "")
	null.Target = nil
	l, err := p.begin().Attach(*null)
	testkit.Must(t, err)
	p.wantDetached(l, amqp.ErrCondInvalidField)
}

// The settle modes are echoed exactly, and max-message-size is announced.
//
// Rows 29, 30, 31.
func TestAttachEcho(t *testing.T) {
	for _, snd := range []amqp.SenderSettleMode{amqp.SenderSettleUnsettled, amqp.SenderSettleSettled, amqp.SenderSettleMixed} {
		for _, rcv := range []amqp.ReceiverSettleMode{amqp.ReceiverSettleFirst, amqp.ReceiverSettleSecond} {
			r := newRig(t)
			p := r.open("a")
			s := p.begin()
			for _, a := range []*amqp.Attach{senderAttach("s", "q"), receiverAttach("r", "q")} {
				a.SenderSettleMode, a.ReceiverSettleMode = snd, rcv
				_, ev := p.attach(s, a)
				if ev.Attach.SenderSettleMode != snd || ev.Attach.ReceiverSettleMode != rcv {
					t.Errorf("%v %v came back as %v %v", snd, rcv, ev.Attach.SenderSettleMode, ev.Attach.ReceiverSettleMode)
				}
				if a.Role == amqp.RoleSender && ev.Attach.MaxMessageSize != gateway.MaxMessageSize {
					t.Errorf("max-message-size %d", ev.Attach.MaxMessageSize)
				}
			}
		}
	}
}

// Attaching the same name again steals the link. Other containers and the other role have separate names.
//
// Rows 35, 36.
func TestStolenLink(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s, s2 := p.begin(), p.begin()
	old, _ := p.attach(s, receiverAttach("same", "q"))
	p.attach(s, senderAttach("same", "q"))
	other := r.open("b")
	other.attach(other.begin(), receiverAttach("same", "q"))
	l, err := s2.Attach(*receiverAttach("same", "q"))
	testkit.Must(t, err)
	p.wantDetached(old, amqp.ErrCondStolen)
	r.pump()
	if !l.Attached() {
		t.Fatal("the new link isn't attached")
	}
	other.none(engine.LinkDetached)
	p.none(engine.LinkDetached)
}

// A link that the client detaches before our answer leaves no state.
func TestDetachBeforeAnswer(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	r.log.held = true
	snd, _ := s.Attach(*senderAttach("s", "q"))
	rcv, _ := s.Attach(*receiverAttach("r", "q"))
	r.pump()
	_ = snd.Detach(true, nil)
	_ = rcv.Detach(true, nil)
	r.pump()
	r.log.held = false
	r.pump()
	if !snd.Detached() || !rcv.Detached() || p.fe.Usage().Consumers+p.fe.Usage().Producers != 0 {
		t.Fatal("the link left state in the gateway")
	}
	p2 := r.open("b")
	p2.sendText(p2.sender(p2.begin(), "q"), "1")
	r.wantDepth("q", "1/0")
}
