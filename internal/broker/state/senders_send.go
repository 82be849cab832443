package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// maxMessage is the largest message in bytes (limits.md).
const maxMessage = 64 << 20

// checkSend never refuses the command as such where its refusal has to be kept with
// its number [1.6]: the plan carries it into the change.
func (sn *senderTable) checkSend(c *command.Send, p *plan) checkResult {
	if c.Number != 0 {
		if p.sender == nil || p.sender.stream == nil {
			return p.refuse(refusal(command.CondIllegalState, "a numbered send on link %d, which isn't a numbered link", c.Link))
		}
		if c.Number <= p.sender.stream.last && !mutant.On(mutant.NumberRepeats) {
			p.repeat = true
			return proceed
		}
	}
	if p.resent = sn.resent(c, p); p.resent {
		return proceed
	}
	if sn.addresses.drops(c.Target, c.Address, c.Create) {
		p.id = droppedSend
		return proceed
	}
	if p.address, p.refusal = sn.addresses.target(c.Target, c.Address, c.Routing, c.Create,
		len(c.Message)); p.refusal == nil {
		if p.id = sn.duplicates.checkID(p.address, c.Address, c.Message); p.id.known {
			if p.id.refused {
				p.refusal = refusal(command.CondPrecondition, "a message with this duplicate id was stored there before")
			}
			return proceed // it is counted
		}
		if p.refusal = sn.totals.noRoom(); p.refusal == nil || isAnswer(c, p) {
			p.refusal = sn.admission.overflow(p.address, c.Address, c.Routing, c.Message, true)
		}
		if p.refusal == nil && p.conn.account.limited() && !isBrokersReply(c, p) {
			p.refusal = sn.admission.sendOverQuota(p.conn.account, p.address, c.Address, c.Routing, c.Message)
		}
	}
	if p.refusal != nil && c.Number == 0 {
		return refuse
	}
	return proceed
}

// answerBytes is what may wait in a connection's temporary queue before a cluster without room refuses answers too.
const answerBytes = 256 << 10

// isAnswer says that a send looks like a home's answer to a question for an outcome or a token: relayed to a temporary
// queue of the asker's own. Those need no room, or who has to ask before committing could never drain a full cluster
// [8.5].
func isAnswer(c *command.Send, p *plan) bool {
	a := p.address
	return c.Target == 0 && c.Number == 0 && a != nil && a.owned() && a.temporary.owner == p.conn && a.bytes < answerBytes
}

// isBrokersReply reports whether a send is certainly such an answer: a client's send comes over a link, and no link has
// the number 0. Quotas do not apply to it.
func isBrokersReply(c *command.Send, p *plan) bool { return c.Link == 0 && isAnswer(c, p) }

func (sn *senderTable) changeSend(c *command.Send, p *plan) {
	no := p.refusal
	switch {
	case p.repeat:
		no = p.sender.stream.outcome(c.Number).Refusal
	case p.resent:
		sn.totals.counters.Resent++
	case p.id.known:
		p.id.countSkipped(&sn.totals.counters)
	case no == nil:
		sender := p.conn.account
		p.address = sn.addresses.relayed(c.Target, c.Address, c.Routing, sender)
		if sn.admission.storeSend(p.address, c.Message, &p.conn.identity, sender.payer()) {
			sn.duplicates.rememberID(p.address, p.id)
		}
		if sender.quotas.SendRate != 0 && c.Link != 0 {
			sn.access.meterSends(sender, p.conn, 1)
		}
		sn.remember(p)
	}
	if c.Number != 0 && !p.repeat {
		st := p.sender.stream
		if no != nil {
			sn.refuseSend(st, c.Number, no)
		}
		st.last = c.Number
		sn.markStream(st)
	}
	e := sn.entry.emit(p.conn, command.EffectSent)
	e.Link, e.Request, e.Number = c.Link, c.Request, c.Number
	e.Refusal = no
	sn.policies.describeTarget(e, c, p.address)
}
