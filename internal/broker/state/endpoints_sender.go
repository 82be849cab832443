package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file attaches and detaches sender links. The state has records only for those that need one. A numbered link
// has a stream, which remembers the results of its sends by number. A link whose client resends by message-id has a
// resend window. A link to a temporary address is listed there. A command's check step only reads, and leaves its
// findings in the plan p for the change step, which cannot fail.

// checkSenderOpen checks the attach of a sender link. An empty address means the anonymous relay, on which each
// message names its own destination.
func (ep *endpoints) checkSenderOpen(c *command.SenderOpen, p *plan) checkResult {
	dynamic := c.Dynamic != command.DynamicNone
	if dynamic {
		if refused := ep.temporaries.checkDynamic(c.Dynamic, c.Lifetime, c.Address, p.conn); refused != nil {
			return p.refuse(refused)
		}
	}
	if refused := ep.addresses.refuseWildcard(c.Address); refused != nil {
		return p.refuse(refused)
	}
	if refused := ep.addresses.checkQualifiedSend(c.Address); refused != nil {
		return p.refuse(refused)
	}
	if refused := ep.addresses.checkHintedSend(c.Address, p.conn); refused != nil {
		return p.refuse(refused)
	}
	target := c.Address
	if a := ep.addresses.sentTo(target); a != nil {
		target = a.name
	}
	if refused := ep.checkAttach(p, c.Link, c.Session, c.Name, target, c.Create && c.Address != "" &&
		!dynamic, c.Routing); refused != nil {
		return p.refuse(refused)
	}
	if refused := checkCreatorLink(p, c.Name, true); refused != nil {
		return p.refuse(refused)
	}
	if c.Numbered && p.session == nil {
		return p.refuse(refusal(command.CondNotAllowed, "a numbered link needs a resumable session"))
	}
	if c.Numbered && p.session.streams[c.Name] == nil && len(p.session.streams) >= maxStreams {
		return p.refuse(refusal(command.CondLimit, "session %s has %d numbered links; close some", p.session.id, maxStreams))
	}
	if p.address == nil && c.Address != "" {
		if refused := ep.addresses.addressOverQuota(p.conn.account, c.Address, c.Routing); refused != nil {
			return p.refuse(refused)
		}
	}
	return proceed
}

// changeSenderOpen attaches a sender link, and creates its address if necessary. For a numbered link, the reply
// gives the results of the sends that the client still has unsettled.
func (ep *endpoints) changeSenderOpen(c *command.SenderOpen, p *plan) {
	id := command.IndexPosition(ep.entry.index, ep.entry.position)
	a := p.address
	switch {
	case c.Dynamic != command.DynamicNone:
		a = ep.temporaries.create(command.Incarnation(id), p.conn, c.Link, c.Dynamic, c.Lifetime)
	case a == nil && c.Address != "":
		a = ep.addresses.autoCreate(command.Incarnation(id), c.Address, c.Routing, 0, p.conn.account)
	}
	ep.clients.noteSender(p.conn, a)
	detail := &command.SenderOpened{}
	if a != nil {
		detail.Incarnation = a.inc
		detail.Address = a.name
		detail.Window = ep.addresses.holdWindow(a)
		detail.AutoDelete = a.temporary != nil && !a.owned()
	} else {
		detail.AnyHold = ep.policies.anyHold()
	}
	var st *stream
	if c.Numbered {
		st = p.session.streams[c.Name]
		if st == nil {
			st = ep.senders.addStream(id, p.session, c.Name)
		}
		// The new link replaces any link that uses the same stream.
		if old := st.sender; old != nil {
			ep.entry.emitStolen(p.conn, old.number)
			ep.jobs.endCreatorLink(p.conn, old.number)
			ep.senders.dropSender(p.conn, old)
		}
		detail.LastNumber, detail.LastStored = st.last, st.last != 0 && st.outcome(st.last).Stored
		for _, n := range c.Held {
			detail.Held = append(detail.Held, st.outcome(n))
		}
	}
	if c.Resends && !c.Numbered {
		detail.Resent = ep.senders.attachWindow(p.conn, c.Link, c.Name, c.Address)
	}
	if temporary := a != nil && a.temporary != nil; st != nil || temporary {
		s := &sender{conn: p.conn, number: c.Link, stream: st}
		s.joinConn()
		if temporary {
			s.joinTemporary(a)
		}
		ep.senders.markSender(s)
	}
	e := ep.entry.emit(p.conn, command.EffectSenderOpened)
	e.Link, e.Request = c.Link, c.Request
	e.Detail = detail
}

// changeSenderEnd drops the records of a sender link. If the link created a temporary address, that address may
// be deleted too. The resend window is kept for a later link, unless the link was closed or the window is
// empty.
func (ep *endpoints) changeSenderEnd(c *command.SenderEnd, p *plan) {
	if p.attachment != nil {
		ep.senders.endAttachment(p.attachment, c.Closed)
	}
	x := p.sender
	if x == nil {
		return
	}
	ep.jobs.endCreatorLink(x.conn, x.number)
	switch {
	case x.gone: // removed with the temporary address that it created
	case x.stream != nil:
		ep.senders.dropStream(x.stream)
	default:
		ep.senders.dropSender(x.conn, x)
	}
}
