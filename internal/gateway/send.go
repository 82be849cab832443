package gateway

import (
	"cmp"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// MaxMessageSize is the size in bytes of the largest message (limits.md). Conn.MaxMessageSize can be lower.
const MaxMessageSize = 64 << 20

// Message is a message that a client sends.
type Message struct {
	// Payload is the message as it is stored: well-formed AMQP 1.0 sections with numeric descriptors. The gateway copies
	// it if necessary, unless Owned passes it on for good.
	Payload []byte
	Owned   bool
	// To is the destination on an anonymous producer. Other producers ignore it.
	To Destination
	// Disposal applies to the queue To if this message creates it. In a transaction, the queue is then created at once.
	Disposal command.Disposal
	// ReplyTo is the address that a management request's reply-to stands for, if only the adapter can know that.
	ReplyTo string
	// Number is the message's number on a numbered producer, from 1. Transactions ignore it.
	Number uint64
	// Step is set on a producer that is the target of a bridge: see Producer.ClaimTarget.
	Step command.BridgeStep
	// NoAnswer means that the client does not wait for the result.
	NoAnswer bool
	// Receipt comes back with the answer.
	Receipt any
}

// Admit counts a message of size bytes against the producer's credit, and refuses it if it is too large. Send and
// Refuse do this by themselves. An adapter calls it first to avoid decoding a message in vain, or for a request that
// uses credit without being sent.
func (p *Producer) Admit(size int) *Refusal {
	p.credit.size += (size - p.credit.size) / 8
	p.pacing.lastSize = size
	p.ration.unused -= min(p.ration.unused, 1)
	p.Replenish()
	p.c.stats.Received++
	p.admitted, p.oversize = true, nil
	if limit := p.c.access.limits().MessageBytes; limit != 0 && size > int(limit) && !p.reserved() {
		p.oversize = refuse(command.CondTooLarge, fmt.Sprintf("a message of %d bytes; this user's limit is %d", size, limit))
	} else if size > p.maxMessage {
		p.oversize = p.c.TooLarge()
	}
	return p.oversize
}

// admitOnce calls Admit unless the adapter has done so for this message.
func (p *Producer) admitOnce(m *Message) *Refusal {
	if !p.admitted {
		_ = p.Admit(len(m.Payload))
	}
	p.admitted = false
	return p.oversize
}

// destination returns the address that a message goes to.
func (p *Producer) destination(m *Message) string {
	if p.address == "" {
		return m.To.name
	}
	return p.address
}

// checkMessage refuses a message that must not reach the log, and replaces a management request with its reply.
func (p *Producer) checkMessage(m *Message) *Refusal {
	r := p.admitOnce(m)
	switch to := p.destination(m); {
	case r != nil:
	case p.over:
		r = refuse(command.CondIllegalState, "the producer is closed")
	case to == "":
		r = refuse(command.CondInvalid, "a message of an anonymous producer needs a destination")
	case IsReserved(to):
		r = refuse(command.CondNotAllowed, "a reserved address stores no messages")
	case IsManagement(to):
		if p.address != "" {
			m.To = Destination{name: to, Routing: p.routing}
		}
		r = p.c.answerManagement(m)
	default:
		r = p.checkSchedule(m)
	}
	return r
}

// Send proposes a message outside a transaction. The port's Accepted or Rejected answers.
func (p *Producer) Send(m Message) {
	c := p.c
	r := p.checkMessage(&m)
	// A full cluster would refuse the message too, but only after writing it to the log. A possible repeat is left to
	// the state, because a refusal here would claim that it was never stored.
	if r == nil && c.shortOfRoom() && !p.sendWhileShort(&m, nil) && (!p.numbered || p.neverRepeats) && !p.resent {
		r = clusterFull()
	}
	if r != nil {
		p.refuse(&m, r)
		return
	}
	s, size := &c.records.scratch.send, len(m.Payload)
	*s = command.Send{Conn: c.id, Link: p.link, Target: p.inc, Message: m.Payload, Step: m.Step}
	if p.numbered {
		s.Number = m.Number
	}
	if p.anonymous() {
		to := c.targetOf(m.To)
		c.createDisposable(to, m.Disposal)
		s.Address = to.proposed()
		s.Routing = to.Routing
		s.Create = to.create
	}
	c.mobility.workedOutsideTx(!m.NoAnswer)
	c.in.unapplied += size
	p.credit.unapplied += size
	p.pacing.unapplied++
	s.Request = c.expect(request{
		effect: command.EffectSent, answer: onSent, producer: p, receipt: m.Receipt, size: size, noAnswer: m.NoAnswer,
		address: p.destination(&m),
	})
	c.records.reserve(size, 1)
	c.records.add(s)
	s.Message = nil
	p.stopIfHeldBack()
	if m.NoAnswer {
		c.records.markUnanswered()
	}
}

// Refuse takes the place of Send for a message that the adapter cannot accept. The port's Rejected answers.
func (p *Producer) Refuse(m Message, r *Refusal) {
	_ = p.admitOnce(&m)
	p.refuse(&m, r)
}

func (p *Producer) refuse(m *Message, r *Refusal) {
	p.c.NoteRefusal(p.destination(m), r)
	if !p.numbered {
		p.Decline(m.Receipt, r)
		return
	}
	// The number must be used up in the log, or a resend would count as the repeat of a stored message [1.6]. The state
	// refuses a send without an address, and remembers that.
	p.pacing.unapplied++
	p.c.records.add(&command.Send{Conn: p.c.id, Link: p.link, Number: m.Number, Request: p.c.expect(request{
		effect: command.EffectSent, answer: onSent, producer: p, receipt: m.Receipt, refusal: r, noAnswer: m.NoAnswer,
	})})
}

// explainRecorded corrects the refusal that the state has recorded for Producer.refuse, which a client gets if it asks
// again after a failover. r may be nil.
func explainRecorded(r *Refusal) *Refusal {
	if r == nil || r.Description != `there is no queue ""` { // a stored wording, so it cannot change
		return r
	}
	return refuse(command.CondNotAllowed,
		"the message was refused, and the reason was lost with the connection: send it again to learn the reason")
}

// Decline counts and rejects something that has no number of this producer's, such as a question or a message of an
// unknown transaction.
func (p *Producer) Decline(receipt any, r *Refusal) {
	p.c.stats.Rejected++
	if !p.over || p.answersLate {
		p.port.Rejected(receipt, nil, r)
	}
}

// onSent answers a send that has been applied.
func onSent(r request, e *command.Effect) {
	p, in := r.producer, &r.producer.c.in
	in.unapplied -= r.size
	p.credit.unapplied -= r.size
	p.onApplied(e)
	in.relieved = in.relieved || p.credit.starved
	if e.Refusal == nil {
		if !r.noAnswer {
			p.port.Accepted(r.receipt, nil)
		}
		return
	}
	no := explainMissing(cmp.Or(r.refusal, explainRecorded(e.Refusal)), MissingService(r.address))
	if r.refusal == nil {
		p.c.NoteRefusal(r.address, no)
	}
	if p.over && r.noAnswer {
		p.c.LogRefusal("a send failed after its producer was closed: " + no.Description)
	}
	p.Decline(r.receipt, no)
}

// Skip refuses the numbers up to through that have not arrived on this or an earlier connection. It is for a client
// that may repeat its messages out of order, and needs feature level 5.
func (p *Producer) Skip(through uint64) {
	p.c.records.add(&command.SendSkip{Conn: p.c.id, Link: p.link, Through: through})
}

// Forget reports that the client has learned of the refusals of these numbered messages, so the state can drop them.
func (p *Producer) Forget(numbers []uint64) {
	if p.numbered && !p.over && len(numbers) > 0 {
		p.c.records.add(&command.SendForget{Conn: p.c.id, Link: p.link, Numbers: numbers})
	}
}
