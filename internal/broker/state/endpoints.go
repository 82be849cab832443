package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// endpoints opens, resumes and ends consumer and sender links. It has no data of its own.
type endpoints struct {
	entry      *entry
	cluster    *clusterState
	policies   *policyTable
	access     *accessControl
	addresses  *addressTable
	links      *linkTable
	store      *messageStore
	backlog    *backlog
	dispatcher *dispatcher
	senders    *senderTable
	jobs       *jobs
}

// openable checks what consumers and senders have in common and finds the queue,
// which is nil where the command will make it. p.session is the session with that id, if there is one.
func (ep *endpoints) openable(
	p *plan, number uint32, id command.SessionID, name, address string, create bool, routing command.Routing,
) *command.Refusal {
	switch {
	case ep.entry.position > maxIDPosition:
		return refusal(command.CondLimit, "too many commands in one entry; attach again")
	case p.conn.links[number] != nil || p.conn.senders[number] != nil || p.conn.attached[number] != nil || number == 0:
		return refusal(command.CondIllegalState, "link number %d is in use on this connection", number)
	case len(name) > 4096:
		return refusal(command.CondInvalid, "a link name of %d bytes is too long", len(name))
	}
	if !id.IsZero() && (p.session == nil || p.session.conn != p.conn) {
		return refusal(command.CondNotAllowed, "session %s isn't open on this connection", id)
	}
	if address == "" && !create {
		return nil
	}
	p.address = ep.addresses.byName[address]
	if p.address != nil {
		return ep.addresses.notAs(p.address, routing)
	}
	return ep.addresses.usable(address, routing, create)
}

// replaceLink ends a session's link whose name a new one takes. One that has ended
// and still holds what is enlisted in transactions stays for those.
func (ep *endpoints) replaceLink(old *link) {
	if old.ended && old.conn != nil {
		delete(old.session.links, old.name)
		ep.links.markLink(old)
		return
	}
	rule := old.lost
	if old.conn != nil {
		rule = ruleClosed
		if old.presettled {
			rule = ruleHomeLost // its home had no say in it: what it may have written is counted (C13)
		}
		ep.entry.emitStolen(old.conn, old.number)
		ep.jobs.endMaker(old.conn, old.number)
		if old.gone {
			return
		}
	}
	ep.endLink(old, rule)
}

// resume answers each entry of a client's unsettled map [3.3] and marks what it has
// seen.
func (ep *endpoints) resume(l *link, c *command.LinkOpen) []command.Resumed {
	if len(c.Unsettled) == 0 {
		return nil
	}
	all := make([]command.Resumed, 0, len(c.Unsettled))
	for _, u := range c.Unsettled {
		r := command.Resumed{Unsettled: u, State: command.WasLost}
		if mutant.On(mutant.AbsentAccepted) {
			r.State = command.WasAccepted
		}
		if di := ep.store.held(l, u.Ref); di != 0 && u.Incarnation == l.sub.address.inc {
			r.State = command.StillHeld
			d := ep.store.deliveries.at(di)
			d.flags |= deliverySeen | deliveryMarked
			d.told = 0
			ep.store.markDelivery(di)
		} else if l.session != nil {
			if kept := l.session.results[l.name]; kept != nil {
				if state, ok := kept.states[resultKey{u.Incarnation, u.Ref.Message, u.Ref.Attempt}]; ok {
					r.State = state
				}
			}
		}
		ep.entry.steps++
		all = append(all, r)
	}
	return all
}

// sendUnseen sends what the link holds and resume has not marked: the client has
// proven that it never saw them (amqp-extensions.md).
func (ep *endpoints) sendUnseen(l *link) {
	for di := l.first; di != 0; di = ep.store.deliveries.at(di).next {
		if d := ep.store.deliveries.at(di); d.flags&deliveryMarked != 0 {
			d.flags &^= deliveryMarked
			continue
		}
		ep.dispatcher.deliver(l, di)
		ep.store.markDelivery(di)
		ep.entry.steps++
	}
}

func (ep *endpoints) changeLinkEnd(c *command.LinkEnd, p *plan) {
	l := p.link
	if ep.jobs.endMaker(p.conn, c.Link); l.gone {
		return
	}
	ep.dispatcher.giveUnwritten(l, c.Unwritten)
	ep.dispatcher.giveUnreceived(l, c.Received)
	if l.gone { // it had ended before and holds nothing any more
		return
	}
	if !c.Closed && !l.presettled { // on a pre-settled link all the rest was written: gone (C13)
		ep.stopLink(l)
		ep.links.emptied(l)
		return
	}
	if s := l.session; s != nil && s.links[l.name] == l {
		if r := s.results[l.name]; r != nil {
			ep.dispatcher.dropResults(r)
		}
	}
	ep.splitEnlisted(l, c.Enlisted)
	if sub := l.sub; c.Terminus && sub.slot != 0 && sub.is.Durable &&
		!slices.ContainsFunc(sub.links, func(x *link) bool { return x != l }) {
		ep.addresses.endSubscription(sub) // AMQP 2.6.4: what is closed is gone
	}
	ep.endLink(l, ruleClosed)
}

// stopLink takes a link out of all hand-outs; what it holds stays.
func (ep *endpoints) stopLink(l *link) {
	ep.links.setAllowance(l, 0, 0)
	if !l.ended {
		l.ended = true
		ep.links.markLink(l)
		ep.leaveSubscription(l)
	}
}

// leaveSubscription takes a link off its subscription's living ones.
func (ep *endpoints) leaveSubscription(l *link) {
	if l.filter != nil {
		removeLink(&l.sub.filtered, l)
		l.filter.scan, l.filter.matched = nil, nil
	}
	if removeLink(&l.sub.links, l) && !l.sub.address.dying && len(l.sub.picky) > 0 {
		ep.backlog.forgetExclusions(l.sub)
	}
	ep.backlog.leaveGroups(l) // behind what has come back to them just now
	if ep.policies.exclusive(l.sub) {
		ep.addresses.touch(l.sub) // for who takes over
	}
}

// splitEnlisted moves deliveries that are enlisted in open transactions to an ended
// link of the same number, which keeps them until those are decided.
func (ep *endpoints) splitEnlisted(l *link, refs []command.DeliveryRef) {
	var stub *link
	for _, ref := range refs {
		di := ep.store.held(l, ref)
		if di == 0 || ep.entry.position > maxIDPosition {
			continue
		}
		if stub == nil {
			stub = &link{
				id: command.IndexPlace(ep.entry.index, ep.entry.position), sub: l.sub, number: l.number,
				session: l.session, name: l.name, presettled: l.presettled, ended: true,
			}
		}
		if stub.slot == 0 {
			ep.links.addLink(stub)
		}
		ep.dispatcher.handOver(l, stub, di)
	}
	if stub == nil {
		return
	}
	c := l.conn
	ep.links.unlinkConn(l)
	stub.conn = c
	c.links[stub.number] = stub
	if s := l.session; s != nil && s.links[l.name] == l {
		s.links[l.name] = stub
	}
	ep.links.markLink(stub)
}

// detachLink makes a link wait for its session; rule is how its deliveries go back if
// that doesn't come.
func (ep *endpoints) detachLink(l *link, rule endRule) {
	ep.links.setAllowance(l, 0, 0)
	ep.links.unlinkConn(l)
	l.lost = rule
	ep.links.markLink(l)
	ep.entry.steps++
}

// endLink ends a link for good; a job gives back what it holds.
func (ep *endpoints) endLink(l *link, rule endRule) {
	ep.links.setAllowance(l, 0, 0)
	ep.leaveSubscription(l)
	ep.links.unlinkConn(l)
	if s := l.session; s != nil && s.links[l.name] == l {
		delete(s.links, l.name)
	}
	l.session = nil
	ep.entry.steps++
	ep.links.markLink(l)
	if l.held == 0 {
		ep.links.dropLink(l)
		return
	}
	l.ending = rule
	l.sub.returning++
	ep.links.startReturn(l)
}

func (ep *endpoints) changeAllow(c *command.Allow, p *plan) {
	l := p.link
	if l.ended {
		return
	}
	ep.links.setAllowance(l, min(l.messages+min(c.Messages, maxAllowMessages), maxAllowMessages),
		min(l.bytes+min(c.Bytes, maxAllowBytes), maxAllowBytes))
}

func (ep *endpoints) changeWithdraw(c *command.Withdraw, p *plan) {
	if l := p.link; l != nil {
		ep.links.setAllowance(l, 0, 0)
		ep.dispatcher.giveUnwritten(l, c.Unwritten)
		if !mutant.On(mutant.WithdrawPartly) {
			ep.dispatcher.giveUnreceived(l, c.Received)
		}
	}
	e := ep.entry.emit(p.conn, command.EffectWithdrawn)
	e.Link, e.Request = c.Link, c.Request
}
