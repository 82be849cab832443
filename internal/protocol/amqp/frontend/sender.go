package frontend

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// sender is a client's sending link. It implements gateway.ProducerPort, with an *engine.Delivery as each receipt.
type sender struct {
	link
	gw        *gateway.Producer
	numbered  bool
	bridged   bool // it is the target of a bridge
	temporary gateway.Temporary
}

func attachSender(base link, a *amqp.Attach) *amqp.Error {
	if a.Target == nil {
		return refuse(amqp.ErrCondInvalidField, "a sender needs a target")
	}
	o, err := base.c.producerOptions(a.Target)
	if err != nil {
		return err
	}
	stores := !gateway.IsReserved(o.Address) && !a.Target.Dynamic
	o.Name = a.Name
	_, o.Bridge = a.Properties.Lookup(string(amqp.PropBridge))
	awaits, _ := a.Properties.Lookup(string(amqp.PropAwaitsTarget))
	o.MustExist = awaits == true
	o.Numbered = stores && base.s.gw.Resumable() && symbolIn(a.DesiredCapabilities, amqp.CapOncemqNumbered)
	o.Resends = stores && !o.Numbered && base.c.quirks.resendsOver(a.Name)
	if len(a.Unsettled) > 0 && !o.Numbered {
		return notImplemented("resuming unsettled deliveries without " + string(amqp.CapOncemqNumbered))
	}
	for i := range a.Unsettled {
		n, ok := sendNumber(a.Unsettled[i].Tag)
		if !ok {
			return refuse(amqp.ErrCondInvalidField, "a delivery-tag on a numbered link must be an 8-byte number")
		}
		o.Unanswered = append(o.Unanswered, n)
	}
	p := &sender{link: base, numbered: o.Numbered, temporary: o.Temporary}
	var refusal *gateway.Refusal
	if p.gw, refusal = base.s.gw.AddProducer(o, p); refusal == nil {
		base.eng.Data = p
	}
	return amqpError(refusal)
}

// producerOptions reads a target, and refuses one that is not supported or not permitted.
func (c *conn) producerOptions(t *amqp.Target) (o gateway.ProducerOptions, err *amqp.Error) {
	if t.Dynamic {
		o.Temporary, err = c.temporaryOf(t.Address.V, t.Durable, t.DynamicNodeProperties, t.Capabilities)
		return o, err
	}
	if err = checkCapabilities(t.Capabilities, t.Address.V); err != nil {
		return o, err
	}
	name, routing, err := parseAddress(t.Address.V, t.Capabilities)
	if err == nil {
		name, routing, err = resolveTarget(name, routing)
	}
	if err != nil || t.Address.V == "" { // on the anonymous relay, each message's address is checked instead
		return o, err
	}
	_, refusal := c.gw.Route(name, routing)
	return gateway.ProducerOptions{Address: name, Routing: routing}, amqpError(refusal)
}

// Opened answers the Attach.
func (p *sender) Opened(detail *command.SenderOpened) {
	in := p.eng.Remote()
	reply := amqp.Attach{
		SenderSettleMode: in.SenderSettleMode, ReceiverSettleMode: in.ReceiverSettleMode,
		Source: in.Source, Target: grantedTarget(in.Target), MaxMessageSize: uint64(p.gw.MaxMessageSize()),
	}
	if t := reply.Target; in.Target.Dynamic {
		t.Address = message.Some(detail.Address)
		t.Dynamic = true
		t.DynamicNodeProperties = nodeProperties(p.temporary)
	}
	if p.numbered {
		reply.OfferedCapabilities = []message.Symbol{amqp.CapOncemqNumbered}
		if in.Unsettled != nil {
			reply.Unsettled = sendOutcomes(detail.Held)
		}
	}
	p.acceptOrClaim(reply, p.gw.ClaimTarget, func() { p.bridged = true; p.gw.Replenish() }, p.abort)
}

// sendOutcomes returns the unsettled map for the answer to a resume, with the outcome of each decided send
// (amqp-extensions.md).
func sendOutcomes(held []command.SendOutcome) []amqp.Unsettled {
	list := []amqp.Unsettled{}
	for _, h := range held {
		u := amqp.Unsettled{Tag: binary.BigEndian.AppendUint64(nil, h.Number)}
		switch {
		case h.Stored:
			u.State = &amqp.Accepted{}
		case h.Refusal != nil:
			u.State = &amqp.Rejected{Error: amqpError(h.Refusal)}
		default:
			continue
		}
		list = append(list, u)
	}
	return list
}

func sendNumber(tag []byte) (uint64, bool) {
	if len(tag) != 8 {
		return 0, false
	}
	n := binary.BigEndian.Uint64(tag)
	return n, n > 0
}

func (p *sender) SetCredit(n uint32) { _ = p.eng.SetCredit(n, false) }

// SetHeld implements gateway.HoldPort.
func (p *sender) SetHeld(held bool) {
	p.eng.Announce(message.Pair{Key: amqp.PropHeld, Value: held})
}

func (p *sender) Partial() (id command.TxID, ok bool) {
	state, ok := p.eng.Partial()
	if x, inTx := state.(*amqp.TransactionalState); ok && inTx && len(x.TxnID) == len(id) {
		id = command.TxID(x.TxnID)
	}
	return id, ok
}

func (p *sender) onEvent(ev *engine.Event) {
	switch {
	case ev.Kind == engine.Received:
		p.onTransfer(ev.Delivery)
	case ev.Kind == engine.Aborted:
		p.gw.Replenish()
	case ev.Kind == engine.Disposed && ev.Settled && p.numbered:
		p.forgetRefusals(ev.Deliveries)
	}
}

// forgetRefusals lets the state machine drop its record of the refused sends that the client has settled.
func (p *sender) forgetRefusals(deliveries []*engine.Delivery) {
	var numbers []uint64
	for _, d := range deliveries {
		_, refused := d.LocalState.(*amqp.Rejected)
		_, inTx := d.State.(*amqp.TransactionalState)
		if n, ok := sendNumber(d.Tag()); ok && refused && !inTx {
			numbers = append(numbers, n)
		}
	}
	p.gw.Forget(numbers)
}

func (p *sender) abort() { p.gw.Abort() }

func (p *sender) detached(closed bool, err *engine.Error) (wait bool) {
	switch {
	case err != nil && !err.Remote:
		p.gw.Abort()
	case p.owesOutcomes():
		p.gw.CloseAndAnswer(closed, p.c.delayDetach(p.eng, closed))
		return true
	default:
		p.gw.Close(closed)
	}
	return false
}

// owesOutcomes reports whether a message has had no answer yet. Our own senders learn that in other ways.
func (p *sender) owesOutcomes() (owes bool) {
	if p.numbered || p.bridged || p.gw.Done() {
		return false
	}
	p.eng.EachUnsettled(func(d *engine.Delivery) bool {
		owes = d.LocalState == nil
		return !owes
	})
	return owes
}
