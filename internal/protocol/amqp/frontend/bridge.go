package frontend

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// claimEnd is the ClaimTarget of a producer or the ClaimSource of a consumer.
type claimEnd func(command.BridgeClaim, func(gateway.Claimed))

// acceptOrClaim answers the client's Attach. If that claims an end of a bridge, the answer waits for the claim to be
// applied. granted is called if it succeeds, and abort if it fails.
func (l *link) acceptOrClaim(reply amqp.Attach, claim claimEnd, granted, abort func()) {
	v, bridges := l.eng.Remote().Properties.Lookup(string(amqp.PropBridge))
	if !bridges {
		l.accept(reply)
		return
	}
	answer := func(a gateway.Claimed) {
		if a.Refusal != nil {
			l.Refused(a.Refusal)
			abort()
			return
		}
		reply.Properties = append(reply.Properties, amqp.BridgeGrant{Last: a.Last, Cluster: a.Cluster}.Properties()...)
		l.accept(reply)
		granted()
	}
	c, ok := amqp.ParseBridgeClaim(v)
	if !ok {
		answer(gateway.Claimed{Refusal: refusalOf(refuse(amqp.ErrCondInvalidField, "oncemq:bridge is malformed"))})
		return
	}
	claim(command.BridgeClaim{
		Name: c.Name, Generation: c.Generation, Run: c.Run, Numbered: c.Numbered, Last: c.Last, Final: c.Final,
	}, answer)
}

// onBridged handles a message to the target of a bridge. Its delivery-tag is its number, followed by that of the
// message before it. A transfer without a payload only uses up its number.
func (p *sender) onBridged(d *engine.Delivery, err *amqp.Error) {
	if err == nil && len(d.Payload) > 0 {
		sections, fault := parse(d)
		if err = fault; err == nil {
			err = normalize(d, &sections)
		}
	}
	m := gateway.Message{Payload: d.Payload, Owned: d.Owned, NoAnswer: d.Settled, Receipt: d}
	d.Payload = nil
	if tag := d.Tag(); len(tag) == 16 {
		m.Step = command.BridgeStep{Number: binary.BigEndian.Uint64(tag), After: binary.BigEndian.Uint64(tag[8:])}
	}
	switch {
	case m.Step.Number <= m.Step.After || d.State != nil:
		p.fail(refuse(amqp.ErrCondInvalidField, "a bridge sends outside transactions, with two numbers as delivery-tag"))
	case err != nil:
		p.gw.Refuse(m, refusalOf(err))
	default:
		p.gw.Send(m)
	}
}
