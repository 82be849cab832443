package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

func (p *pair) relayIn(id []byte, l *engine.Link, to string) *engine.Delivery {
	d := p.send(l, engine.Transfer{Payload: [][]byte{addressedTo(to, "x")}, State: inTx(id, nil)})
	p.r.pump()
	return d
}

// wantInTx checks the answer to a transacted send. An empty condition means accepted.
func wantInTx(t *testing.T, d *engine.Delivery, want msgcodec.Symbol) {
	t.Helper()
	var got msgcodec.Symbol
	if no, ok := wantState[*amqp.TransactionalState](t, d, true).Outcome.(*amqp.Rejected); ok {
		got = no.Error.Condition
	}
	if got != want {
		t.Fatalf("the send was answered with %q, want %q", got, want)
	}
}

func wantCause(t *testing.T, discharge *engine.Delivery, condition msgcodec.Symbol, address string) {
	t.Helper()
	err := wantRejected(t, discharge, amqp.ErrCondTransactionRollback)
	if cause, _ := err.Info.Lookup("cause"); cause != condition || !strings.Contains(err.Description, `"`+address+`"`) {
		t.Fatalf("got %v with info %v, want the cause %s and the address %q", err, err.Info, condition, address)
	}
}

func noAutoCreate(pattern string) command.Command {
	return &command.PolicyPut{Request: 1, Pattern: pattern, Values: []command.PolicyValue{{Setting: command.AutoCreate}}}
}

// Rows 58, 95.
func TestRelayedSendInATransactionIsCheckedAtOnce(t *testing.T) {
	r := newRig(t)
	r.operate(noAutoCreate("fixed.#"))
	r.operate(&command.QueueCreate{Request: 2, Name: "fixed.q"})
	p := r.open("p")
	s := p.begin()
	k, l := p.coordinator(s), p.sender(s, "")
	for to, want := range map[string]msgcodec.Symbol{
		"fixed.typo": amqp.ErrCondNotFound, "temp-queue:gone": amqp.ErrCondNotFound,
		"topic://fixed.q": amqp.ErrCondNotAllowed,
	} {
		id := k.declare()
		wantInTx(t, p.relayIn(id, l, "fixed.q"), "")
		wantInTx(t, p.relayIn(id, l, "new"), "")
		wantInTx(t, p.relayIn(id, l, to), want)
		wantCause(t, k.discharge(id, false), want, strings.TrimPrefix(to, "topic://"))
	}
	r.wantDepth("new", "none")

	id, records := k.declare(), r.log.bodies
	wantInTx(t, p.relayIn(id, l, "fixed.q"), "")
	if r.log.bodies != records {
		t.Error("a known address was looked up again")
	}
	k.commit(id)
	r.operate(&command.QueueDelete{Request: 3, Name: "fixed.q"})
	wantInTx(t, p.relayIn(k.declare(), l, "fixed.q"), amqp.ErrCondNotFound)
}

// The discharge is proposed before the lookup is answered. The send's answer must agree with the commit's.
func TestRelayedSendAgreesWithItsCommit(t *testing.T) {
	for _, created := range []bool{false, true} {
		r := newRig(t)
		r.operate(noAutoCreate("q"))
		p := r.open("p")
		s := p.begin()
		k, l := p.coordinator(s), p.sender(s, "")
		id := k.declare()
		r.log.held = true
		send := p.relayIn(id, l, "q")
		if created {
			r.operate(&command.QueueCreate{Request: 2, Name: "q"})
		}
		discharge := k.discharge(id, false)
		r.log.held = false
		r.pump()
		if created {
			wantInTx(t, send, "")
			wantState[*amqp.Accepted](t, discharge, true)
		} else {
			wantInTx(t, send, amqp.ErrCondNotFound)
			wantCause(t, discharge, amqp.ErrCondNotFound, "q")
		}
	}
}

// Rows 95.
func TestRefusedCommitNamesAddressAndCause(t *testing.T) {
	policy := func(v command.PolicyValue) command.Command {
		return &command.PolicyPut{Request: 1, Pattern: "q", Values: []command.PolicyValue{v}}
	}
	reject := command.PolicyValue{Setting: command.OnDuplicate, Number: command.DuplicateReject}
	message := msgcodec.AppendApplicationProperties(nil, msgcodec.Map{{Key: "_AMQ_DUPL_ID", Value: "same"}})
	for cause, before := range map[msgcodec.Symbol]command.Command{
		amqp.ErrCondResourceDeleted:     &command.QueueDelete{Request: 1, Name: "q"},
		amqp.ErrCondMessageSizeExceeded: policy(command.PolicyValue{Setting: command.MaxBytes, Number: 1}),
		amqp.ErrCondPreconditionFailed:  policy(reject),
	} {
		r := newRig(t)
		p := r.open("p")
		s := p.begin()
		k, other, l := p.coordinator(s), p.sender(s, "other"), p.sender(s, "q")
		id := k.declare()
		p.sendIn(id, other, "x")
		for range 2 {
			p.send(l, engine.Transfer{Payload: [][]byte{message}, State: inTx(id, nil)})
		}
		r.pump()
		r.operate(before)
		wantCause(t, k.discharge(id, false), cause, "q")
	}
}

// Rows 52.
func TestDeliveryCarriesTheRemainingTTL(t *testing.T) {
	r := newRig(t)
	p := r.open("p")
	s := p.begin()
	header := msgcodec.NewHeader()
	header.TTL = msgcodec.Some(uint32(10_000))
	p.send(p.sender(s, "q"), engine.Transfer{Payload: [][]byte{msgcodec.AppendHeader(nil, &header), text("1")}})
	r.pump()
	r.wait(3 * time.Second)
	p.receiver(s, "q", 1, func(a *amqp.Attach) { a.Source.DistributionMode = amqp.DistributionCopy })
	if ttl := p.want("1")[0].head.TTL.V; ttl != 7000 {
		t.Errorf("a browser got the ttl %d, want 7000", ttl)
	}
	r.wait(time.Second)
	p.receiver(s, "q", 1)
	if ttl := p.want("1")[0].head.TTL.V; ttl != 6000 {
		t.Errorf("a consumer got the ttl %d, want 6000", ttl)
	}
}
