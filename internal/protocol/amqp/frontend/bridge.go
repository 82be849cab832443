package frontend

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// claimEnd is the ClaimTarget of a producer or the ClaimSource of a consumer.
type claimEnd func(command.BridgeClaim, func(gateway.Claimed))

// acceptOrClaim answers the client's Attach. If that claims an end of a bridge, the answer waits for the claim to be
// applied. granted is called if it succeeds, and abort if it fails.
func (l *link) acceptOrClaim(reply amqp.Attach, claim claimEnd, granted, abort func()) {
	c, err := claimOf(l.eng.Remote())
	if c == nil && err == nil {
		l.accept(reply)
		return
	}
	answer := func(a gateway.Claimed) {
		if a.Refusal != nil {
			l.Refused(a.Refusal)
			abort()
			return
		}
		grant := amqp.BridgeGrant{Last: a.Last, Cluster: a.Cluster, Keyed: a.Keyed}
		reply.Properties = append(reply.Properties, grant.Properties()...)
		l.accept(reply)
		granted()
	}
	if err != nil {
		answer(gateway.Claimed{Refusal: refusalOf(err)})
		return
	}
	claim(*c, answer)
}

// claimOf returns the claim of an Attach, or nil if it has none.
func claimOf(a *amqp.Attach) (*command.BridgeClaim, *amqp.Error) {
	v, bridges := a.Properties.Lookup(string(amqp.PropBridge))
	if !bridges {
		return nil, nil
	}
	c, ok := amqp.ParseBridgeClaim(v)
	if !ok {
		return nil, refuse(amqp.ErrCondInvalidField, "oncemq:bridge is malformed")
	}
	return &command.BridgeClaim{
		Name: c.Name, Generation: c.Generation, Run: c.Run, Numbered: c.Numbered, Last: c.Last, Final: c.Final,
		Key: command.BridgeKey(c.Key), Cluster: c.Cluster,
	}, nil
}

// drainProperties tells a bridge why its source has no more messages for it.
func (k *receiver) drainProperties() message.Map {
	if status := k.gw.SourceStatus(); status != command.SourceEmpty {
		return message.Map{{Key: amqp.PropBridge, Value: uint8(status)}}
	}
	return nil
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
