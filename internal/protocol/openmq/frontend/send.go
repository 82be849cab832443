package frontend

import (
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// onMessage stores a message, or adds it to its transaction. A refused message dooms its transaction, because the
// client does not wait for an answer to a non-persistent one.
func (t *producerTable) onMessage(packet *openmq.Packet) {
	c, p := t.c, t.senderOf(packet)
	m := gateway.Message{NoAnswer: true}
	if packet.Flags&openmq.FlagReplyWanted != 0 {
		m = gateway.Message{Receipt: p.track(c.out.accept(packet))}
	}
	var tx *gateway.Tx
	var no *gateway.Refusal
	if id := packet.Items.Transaction; id != 0 {
		tx, no = c.txs.find(id)
	}
	if unusable := p.reopen(); unusable != nil {
		p.SetCredit(1)
		p.Rejected(m.Receipt, nil, unusable)
		if tx != nil {
			tx.Fail(unusable)
		}
		return
	}
	if no == nil {
		no = p.prepare(&m, packet)
	}
	switch {
	case tx != nil && no != nil:
		tx.Refuse(p.gw, m, p.to.address, no)
	case tx != nil:
		tx.Send(p.gw, m)
	case no != nil:
		p.gw.Refuse(m, no)
	default:
		p.gw.Send(m)
	}
}

// senderOf returns the producer of a message, and counts the message against its credit.
func (t *producerTable) senderOf(packet *openmq.Packet) *producer {
	p := t.byID[packet.Items.Producer]
	if p == nil {
		if t.stray == nil {
			t.stray = &producer{s: t.c.sessions.shared()}
		}
		p = t.stray
		if packet.Flags&openmq.FlagFlow != 0 {
			t.grant(packet.Items.Producer, 1)
		}
	}
	p.used = true
	p.credit -= min(p.credit, 1)
	if packet.Flags&openmq.FlagFlow != 0 {
		p.credit = 0 // the client now waits, whatever was granted while its messages were on their way
	}
	return p
}

// track remembers a send until it is answered.
func (p *producer) track(r *request) *request {
	done := 0
	for done < len(p.sends) && p.sends[done].answered() {
		done++
	}
	if done == len(p.sends) {
		p.sends = p.sends[:0]
	} else {
		p.sends = p.sends[done:]
	}
	p.sends = append(p.sends, r)
	return r
}

// reopen gives a producer that has no link an anonymous one.
func (p *producer) reopen() (no *gateway.Refusal) {
	if p.gw == nil {
		p.gw, no = p.s.gw.AddProducer(p.options(destination{}), p)
	}
	return no
}

// prepare fills in the payload of m, and its destination if the link is anonymous.
func (p *producer) prepare(m *gateway.Message, packet *openmq.Packet) *gateway.Refusal {
	c := p.s.c
	if c.in.oversize {
		return c.gw.TooLarge()
	}
	named, no := c.converter.fromPacket(packet, c.gw)
	if no != nil {
		return no
	}
	if p.id == 0 {
		p.to = destinationNamed(string(named.Name), named.Kind.IsTopic(), named.Kind.IsTemporary())
	}
	m.Payload, m.Owned = c.converter.store(p.to)
	if p.gw.Address() == "" {
		m.To, no = c.gw.Route(p.to.address, p.to.routing)
	}
	return no
}
