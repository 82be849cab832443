package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file executes a send outside a transaction. A command's check step only reads, and leaves its findings in
// the plan p for the change step, which cannot fail. On a numbered link, the client numbers its sends (c.Number),
// so that the state can recognise a repeat. A relayed send names its address itself, instead of using that of its
// link (c.Target is 0). A connection's gateway node is the node that accepted it.

// maxMessage is the size limit of a message, in bytes (docs/reference/limits.md).
const maxMessage = 64 << 20

// checkSend checks a send outside a transaction. The refusal of a numbered send must be stored with its number,
// and a refused duplicate must be counted. In those cases it leaves the refusal in p and lets the change step
// run.
func (sn *senderTable) checkSend(c *command.Send, p *plan) checkResult {
	p.sender = p.conn.senders[c.Link]
	if c.Step.Number != 0 {
		if p.refusal = sn.checkStep(c, p.conn); p.refusal != nil {
			return refuse
		}
		if len(c.Message) == 0 {
			p.id = droppedSend
			return proceed
		}
	}
	if c.Number != 0 {
		if p.sender == nil || p.sender.stream == nil {
			return p.refuse(refusal(command.CondIllegalState, "a numbered send on link %d, which isn't a numbered link", c.Link))
		}
		if c.Number <= p.sender.stream.last {
			p.repeat = true
			return proceed
		}
	}
	if p.resent = sn.resent(c, p); p.resent {
		return proceed
	}
	if sn.addresses.dropsSend(c.Target, c.Address, c.Create) {
		p.id = droppedSend
		return proceed
	}
	p.address, p.refusal = sn.addresses.resolveTarget(c.Target, c.Address, c.Routing, c.Create, len(c.Message))
	if p.refusal == nil {
		p.refusal = sn.addresses.checkHintedSend(c.Address, p.conn)
	}
	if p.refusal == nil {
		p.single, p.refusal = sn.sentBy(p.conn, p.address, c.Message)
	}
	if p.refusal == nil {
		if p.id = sn.duplicates.checkSent(p.address, c, p.single); p.id.known {
			if p.id.refused {
				p.refusal = refusal(command.CondPrecondition, "a message with this duplicate id was stored there before")
			}
			return proceed // changeSend counts the duplicate
		}
		p.refusal = sn.admission.checkReachable(p.address, c.Address, c.Routing, c.Message)
	}
	if p.refusal == nil {
		s := p.single
		if p.refusal = sn.admission.checkSendRoom(p.address); p.refusal == nil || looksLikeReply(c, p) {
			p.refusal = sn.admission.checkSendLimits(p, sendTarget{c.Target, c.Address}, c.Routing, s, true)
		}
		if p.refusal == nil && p.conn.account.limited() && !isBrokersReply(c, p) {
			p.refusal = sn.admission.sendOverQuota(p.conn.account, p.conn, p.address, c.Address, c.Routing, s)
		}
	}
	if p.refusal != nil && c.Number == 0 {
		return refuse
	}
	return proceed
}

// sentBy returns the message of a send to a, with the routing that its sender has asked for. a may be nil.
func (sn *senderTable) sentBy(from *conn, a *address, message []byte) (s sent, refused *command.Refusal) {
	s = sent{message: message, user: from.identity.principal}
	b := sn.bridges.sendingOver(from)
	if b == nil {
		s.unrouted, refused = sn.admission.checkUnrouted(from, a, message)
		return s, refused
	}
	s.unrouted = b.SkipRoutes || b.Subscription != ""
	if b.Subscription != "" {
		s.only, refused = targetSubscription(&b.Bridge, a)
	}
	return s, refused
}

// checkStep refuses a bridge's message unless it comes from the latest run, and directly follows the last message that
// has crossed. So nothing overtakes a refused message.
func (sn *senderTable) checkStep(c *command.Send, from *conn) *command.Refusal {
	switch k := sn.bridges.targets[from.id]; {
	case k == nil:
		return refusal(command.CondStolen, "this run of the bridge is over")
	case c.Step.After != k.last:
		return refusal(command.CondIllegalState, "an earlier message of the bridge has not been stored")
	}
	return nil
}

// replyBytes limits the exemption of looksLikeReply. Once a temporary queue holds that many bytes, a full
// cluster refuses replies to it too.
const replyBytes = 256 << 10

// looksLikeReply reports whether a send could be the gateway node's reply to a client that asked for a
// transaction's outcome or for a transaction token. Such a reply is an unnumbered, relayed send to the
// connection's own temporary queue, and is accepted even if the cluster is full. Otherwise a client that needs
// a reply before it can commit could never consume messages to free space.
func looksLikeReply(c *command.Send, p *plan) bool {
	a := p.address
	return c.Target == 0 && c.Number == 0 && a != nil && a.owned() && a.temporary.owner == p.conn && a.bytes < replyBytes
}

// isBrokersReply reports whether a send is certainly the gateway node's reply, which is also exempt from
// quotas. A client's own sends come over a link, and no link has the number 0.
func isBrokersReply(c *command.Send, p *plan) bool { return c.Link == 0 && looksLikeReply(c, p) }

// changeSend stores a message, unless the check step found a repeat, a duplicate or a refusal. For a numbered
// send it also records the result, so that a resend gets the same reply.
func (sn *senderTable) changeSend(c *command.Send, p *plan) {
	refused := p.refusal
	switch {
	case p.repeat:
		refused = p.sender.stream.outcome(c.Number).Refusal
	case p.resent:
		sn.totals.counters.Resent++
	case p.id.known:
		sn.addresses.countSkipped(p.id, c.Address)
	case refused == nil:
		sender := p.conn.account
		p.address = sn.addresses.findOrCreate(c.Target, c.Address, c.Routing, sender)
		sn.admission.charge(&p.footprint)
		kept := sn.admission.storeChecked(p.address, p.single, p.id, &p.conn.identity, sender.payer())
		if sender.quotas.SendRate != 0 && c.Link != 0 {
			sn.access.meterSends(sender, p.conn, 1)
		}
		sn.remember(p, kept)
	}
	if c.Step.Number != 0 && refused == nil {
		sn.bridges.advance(sn.bridges.targets[p.conn.id], c.Step.Number, p.id.known)
	}
	if c.Number != 0 && !p.repeat {
		st := p.sender.stream
		if refused != nil {
			// A resend must get the same answer from a node that has restarted, so only the stored fields are kept.
			stored := &command.Refusal{Condition: refused.Condition, Description: refused.Description}
			sn.refuseSend(st, refusedSend{number: c.Number, refusal: stored})
		}
		st.last = c.Number
		sn.markStream(st)
	}
	e := sn.entry.emit(p.conn, command.EffectSent)
	e.Link = c.Link
	e.Request = c.Request
	e.Number = c.Number
	e.Refusal = refused
	sn.addresses.describeTarget(e, c, p.address)
	if refused == nil && p.overfills != nil {
		e.Detail = p.overfills
	}
}
