package frontend

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/buffer"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// accepted is shared by all answers with that outcome.
var accepted = &amqp.Accepted{}

// onTransfer handles a message from the client.
func (p *sender) onTransfer(d *engine.Delivery) {
	if p.gw.Done() {
		p.c.onStray(d.State)
		return
	}
	oversize := p.gw.Admit(len(d.Payload))
	// A sender never needs to resume a transfer, because the unsettled map tells it what became of its messages
	// (amqp-extensions.md).
	if d.Resume {
		p.c.onStray(d.State)
		p.fail(notImplemented("resuming a delivery"))
		return
	}
	if p.bridged {
		p.onBridged(d, amqpError(oversize))
		return
	}
	sections, err := parse(d)
	if err == nil {
		err = amqpError(oversize)
	}
	if err == nil {
		err = normalize(d, &sections)
	}
	if err == nil && bytes.Contains(sections.DeliveryAnnotations, []byte(command.SkipRoutesAnnotation)) {
		err = amqpError(p.c.gw.CheckSkipRoutes())
	}
	m := gateway.Message{Payload: d.Payload, Owned: d.Owned, NoAnswer: d.Settled, Receipt: d}
	d.Payload = nil
	if state, ok := d.State.(*amqp.TransactionalState); ok {
		p.sendInTx(p.c.txOf(state.TxnID), m, &sections, err)
		return
	}
	m.Owned = false
	p.send(d, m, &sections, err)
	if d.Owned {
		buffer.Put(m.Payload)
	}
}

// send handles a message outside a transaction. err is any error that has already been found in the message.
func (p *sender) send(d *engine.Delivery, m gateway.Message, s *message.Sections, err *amqp.Error) {
	to, props := p.gw.Address(), message.Properties{}
	if err == nil && (to == "" || gateway.TakesQuestions(to)) {
		if props, err = properties(s); err == nil && to == "" {
			m.To, err = p.c.relay(props.To, s)
			to = m.To.Name()
		}
	}
	switch {
	case err != nil:
	case to == gateway.AddressTx:
		err = refuse(amqp.ErrCondNotAllowed, "a message that names a transaction must be sent within that transaction")
	case gateway.IsReserved(to) && p.numbered:
		err = refuse(amqp.ErrCondNotAllowed, "outcome requests and reports must be sent on a link without "+
			string(amqp.CapOncemqNumbered))
	case to == gateway.AddressOutbox:
		text, _ := textOf(s) // an empty report is refused too
		(&query{from: p, delivery: d}).settle(p.c.gw.ReportBlocked(text))
		return
	case gateway.TakesQuestions(to):
		p.onQuery(d, to, s, &props)
		return
	}
	if p.numbered {
		var ok bool
		if m.Number, ok = sendNumber(d.Tag()); !ok {
			p.fail(refuse(amqp.ErrCondInvalidField,
				"a delivery-tag on a numbered link must be an 8-byte number, 1 or higher"))
			return
		}
	}
	if err != nil {
		p.gw.Refuse(m, refusalOf(err))
		return
	}
	p.gw.Send(m)
}

// sendInTx handles a message in the transaction t, which is nil if its txn-id is unknown.
func (p *sender) sendInTx(t *gateway.Tx, m gateway.Message, s *message.Sections, err *amqp.Error) {
	if t == nil || t.Deciding() {
		// The two ends disagree about the transaction's state, so the link is closed. A resumable client gets a
		// rejection for each message instead, because it may have pipelined them after a declare that is being
		// refused.
		if p.s.gw.Resumable() {
			p.gw.Decline(m.Receipt, gateway.UnknownTx())
		} else {
			p.fail(amqpError(gateway.UnknownTx()))
		}
		return
	}
	if _, dead := t.RolledBack(); dead {
		t.Send(p.gw, m) // it is rejected with the rollback's reason, whatever it contains
		return
	}
	to := p.gw.Address()
	if err == nil && to == "" {
		var props message.Properties
		if props, err = properties(s); err == nil {
			m.To, err = p.c.relay(props.To, s)
			to = m.To.Name()
			if err != nil {
				to = props.To // for the commit's error
			}
		}
	}
	switch {
	case err != nil:
	case gateway.TakesQuestions(to), to == gateway.AddressOutbox:
		err = refuse(amqp.ErrCondNotAllowed, "outcome requests and reports must be sent outside a transaction")
	case to != gateway.AddressTx:
		t.Send(p.gw, m)
		return
	default:
		if err = p.c.onTxMessage(t, s); err == nil {
			p.Accepted(m.Receipt, t)
			return
		}
	}
	t.Refuse(p.gw, m, to, refusalOf(err))
}

func (p *sender) Accepted(receipt any, t *gateway.Tx) {
	switch d := receipt.(*engine.Delivery); {
	case t == nil:
		d.Dispose(accepted, !d.Second)
	case !d.Settled:
		d.DisposeLazily(&transactionOf(t).accepted, !d.Second) // it may go out with the answer to the discharge
	}
}

// Rejected rejects one delivery. If the client would not notice that, because the delivery is settled or its
// source does not list rejected, the link is detached with the error instead.
func (p *sender) Rejected(receipt any, t *gateway.Tx, r *gateway.Refusal) {
	d, err := receipt.(*engine.Delivery), amqpError(r)
	if p.gw.Address() == "" {
		// The anonymous relay's specification requires the delivery-tag in the error (section 2.2.2).
		err.Info = message.Map{{Key: amqp.InfoDeliveryTag, Value: bytes.Clone(d.Tag())}}
	}
	switch {
	case t != nil && d.Settled: // the discharge reports it (T11)
	case d.Settled || !p.takesRejected():
		p.fail(err)
	case t != nil:
		state := &amqp.TransactionalState{TxnID: transactionOf(t).id[:], Outcome: &amqp.Rejected{Error: err}}
		d.Dispose(state, !d.Second)
	default:
		d.Dispose(&amqp.Rejected{Error: err}, !d.Second)
	}
}

// parse checks the structure of a message, so that a malformed one never reaches a consumer.
func parse(d *engine.Delivery) (message.Sections, *amqp.Error) {
	if d.Format != 0 {
		return message.Sections{}, notImplemented("a message-format other than 0")
	}
	if len(d.Payload) == 0 {
		return message.Sections{}, refuse(amqp.ErrCondDecodeError, "a message without any section")
	}
	sections, err := message.ParseSections(d.Payload, message.Limits{})
	if err != nil {
		return sections, refuse(amqp.ErrCondDecodeError, err.Error())
	}
	return sections, nil
}

func properties(s *message.Sections) (message.Properties, *amqp.Error) {
	props, err := message.DecodeProperties(s.Properties, message.Limits{})
	if err != nil {
		return props, refuse(amqp.ErrCondDecodeError, err.Error())
	}
	return props, nil
}

// relay returns the destination of a message on the anonymous relay. A prefix of the address, or a JMS
// annotation, determines whether it is a queue or a topic.
func (c *conn) relay(address string, s *message.Sections) (to gateway.Destination, err *amqp.Error) {
	name, routing := command.CutPrefix(address)
	if name == "" {
		return to, refuse(amqp.ErrCondInvalidField,
			"a message on the anonymous relay must have its address in properties.to")
	}
	reserved := gateway.IsReserved(name)
	if name, routing, err = resolveTarget(name, routing); err != nil {
		return to, err
	}
	to, refusal := c.gw.Route(name, routing)
	if err = amqpError(refusal); err == nil && routing == command.AnyRouting && !reserved {
		to.Routing, err = jmsRouting(s)
	}
	return to, err
}

// jmsRouting reads from the annotation x-opt-jms-dest whether the message's destination is a queue or a topic
// (conformance.md row 55).
func jmsRouting(s *message.Sections) (command.Routing, *amqp.Error) {
	annotations, err := message.DecodeMessageAnnotations(s.MessageAnnotations, message.Limits{})
	if err != nil {
		return command.AnyRouting, refuse(amqp.ErrCondDecodeError, err.Error())
	}
	v, _ := annotations.Lookup("x-opt-jms-dest")
	switch kind, ok := integerOf(v); {
	case v == nil, ok && kind == -1: // JMS's value for a destination of unknown type
		return command.AnyRouting, nil
	case ok && (kind == 0 || kind == 2):
		return command.Anycast, nil
	case ok && (kind == 1 || kind == 3):
		return command.Multicast, nil
	}
	return command.AnyRouting, refuse(amqp.ErrCondInvalidField,
		"the annotation x-opt-jms-dest must be 0 (queue), 1 (topic), 2 (temporary queue) or 3 (temporary topic)")
}
