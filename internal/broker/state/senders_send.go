package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// maxMessage is the largest message in bytes (limits.md).
const maxMessage = 64 << 20

// target finds where a message goes, or says why it doesn't. Neither: the send makes its address.
func (m *Machine) target(inc command.Incarnation, name string, routing command.Routing, create bool, size int) (*address, *command.Refusal) {
	if size > maxMessage {
		return nil, refusal(condTooLarge, "a message of %d bytes; the limit is %d", size, maxMessage)
	}
	if inc != 0 {
		if a := m.byInc[inc]; a != nil && !a.dying && !a.wildcard {
			return a, nil
		}
		return nil, refusal(condDeleted, "the queue that the link was attached to was deleted; attach again")
	}
	if no := m.refuseWildcard(name); no != nil {
		return nil, no
	}
	if a := m.byName[name]; a != nil {
		return a, m.notAs(a, routing)
	}
	return nil, m.usable(name, routing, create)
}

// relayed is where a message goes whose target was found, or will be made now.
func (m *Machine) relayed(inc command.Incarnation, name string, routing command.Routing, sender *account) *address {
	if inc != 0 {
		return m.byInc[inc]
	}
	if a := m.byName[name]; a != nil {
		return a
	}
	return m.addByUse(m.madeIncarnation(), name, routing, unused, sender)
}

// checkSend never refuses the command as such where its refusal has to be kept with
// its number [1.6]: the plan carries it into the change.
func (m *Machine) checkSend(c *command.Send, p *plan) verdict {
	if c.Number != 0 {
		if p.sender == nil || p.sender.stream == nil {
			return p.refuse(refusal(condIllegal, "a numbered send on link %d, which isn't a numbered link", c.Link))
		}
		if c.Number <= p.sender.stream.last && !mutant.On(mutant.NumberRepeats) {
			p.repeat = true
			return act
		}
	}
	if p.resent = m.resent(c, p); p.resent {
		return act
	}
	if p.address, p.refusal = m.target(c.Target, c.Address, c.Routing, c.Create, len(c.Message)); p.refusal == nil {
		if p.id = m.checkID(p.address, c.Address, c.Message); p.id.known {
			if p.id.refused {
				p.refusal = refusal(condPrecondition, "a message with this duplicate id was stored there before")
			}
			return act // it is counted
		}
		if p.refusal = m.noRoom(); p.refusal == nil || isAnswer(c, p) {
			p.refusal = m.overflow(p.address, c.Address, c.Routing, c.Message, true)
		}
		if p.refusal == nil && p.conn.account.limited() && !isBrokersReply(c, p) {
			p.refusal = m.sendOverQuota(p.conn.account, p.address, c.Address, c.Routing, c.Message)
		}
	}
	if p.refusal != nil && c.Number == 0 {
		return refuse
	}
	return act
}

// answerBytes is what may wait in a connection's temporary queue before a cluster without room refuses answers too.
const answerBytes = 256 << 10

// isAnswer says that a send looks like a home's answer to a question for an outcome or a token: relayed to a temporary queue of the asker's own. Those need no
// room, or who has to ask before committing could never drain a full cluster [8.5].
func isAnswer(c *command.Send, p *plan) bool {
	a := p.address
	return c.Target == 0 && c.Number == 0 && a != nil && a.owned() && a.temporary.owner == p.conn && a.bytes < answerBytes
}

// isBrokersReply reports whether a send is certainly such an answer: a client's send comes over a link, and no link has
// the number 0. Quotas do not apply to it.
func isBrokersReply(c *command.Send, p *plan) bool { return c.Link == 0 && isAnswer(c, p) }

func (m *Machine) changeSend(c *command.Send, p *plan) {
	no := p.refusal
	switch {
	case p.repeat:
		no = p.sender.stream.outcome(c.Number).Refusal
	case p.resent:
		m.counters.Resent++
	case p.id.known:
		m.counters.Duplicates++
	case no == nil:
		sender := p.conn.account
		p.address = m.relayed(c.Target, c.Address, c.Routing, sender)
		if m.storeSend(p.address, c.Message, &p.conn.client.key, sender.payer()) {
			m.rememberID(p.address, p.id)
		}
		if sender.quotas.SendRate != 0 && c.Link != 0 {
			m.meterSends(sender, p.conn, 1)
		}
		m.remember(p)
	}
	if c.Number != 0 && !p.repeat {
		st := p.sender.stream
		if no != nil {
			m.refuseSend(st, c.Number, no)
		}
		st.last = c.Number
		m.markStream(st)
	}
	e := m.tell(p.conn, command.EffectSent)
	e.Link, e.Request, e.Number = c.Link, c.Request, c.Number
	e.Refusal = no
	m.describeTarget(e, c, p.address)
}
