package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A consumer link of a resumable session can outlive its connection. It is then detached, and keeps its deliveries
// for a grace period so that the client can resume it. An ended link gets no more messages, but exists until it
// holds no deliveries; then it is gone. A delivery is enlisted if an open transaction has settled it. A pre-settled
// link delivers at most once.
//
// An endRule specifies whether returned deliveries count as failed attempts. A connection's gateway node is the
// node that accepted it. di is the slab index of a delivery.

// endpoints opens, resumes and ends consumer and sender links. It has no data of its own.
type endpoints struct {
	entry         *entry
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	access        *accessControl
	clients       *clientTable
	bridges       *bridgeTable
	addresses     *addressTable
	temporaries   *temporaryTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore
	deliveries    *deliveryTable
	backlog       *backlog
	dispatcher    *dispatcher
	senders       *senderTable
	jobs          *jobs
}

// checkAttach runs the checks that consumer and sender links share. It sets p.address, which stays nil if the
// command will create the address or names none. The caller must have set p.session to the session with that
// id, or to nil if there is none.
func (ep *endpoints) checkAttach(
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
		return ep.addresses.checkRouting(p.address, routing)
	}
	return ep.addresses.checkAutoCreate(address, routing, create)
}

// replaceLink ends a session's link because a new link takes its name. If the old link has already ended and
// holds deliveries only for open transactions, it just loses the name.
func (ep *endpoints) replaceLink(old *link) {
	if old.ended && old.conn != nil {
		delete(old.session.links, old.name)
		ep.links.markLink(old)
		return
	}
	rule := old.graceRule
	if old.conn != nil {
		rule = ruleClosed
		if old.presettled {
			rule = ruleNodeLost // its gateway node has not reported what it wrote, so count the messages as lost
		}
		ep.entry.emitStolen(old.conn, old.number)
		ep.jobs.endCreatorLink(old.conn, old.number)
		// The link was removed with the temporary address that it had created.
		if old.gone {
			return
		}
	}
	ep.endLink(old, rule)
}

// resolveUnsettled returns the state of each delivery that a resuming client lists as unsettled: still held,
// accepted, returned or lost. It sets deliveryMarked on the held ones, and the caller must then call sendUnseen
// to clear it.
func (ep *endpoints) resolveUnsettled(l *link, c *command.LinkOpen) []command.Resumed {
	if len(c.Unsettled) == 0 {
		return nil
	}
	all := make([]command.Resumed, 0, len(c.Unsettled))
	for _, u := range c.Unsettled {
		r := command.Resumed{Unsettled: u, State: command.WasLost}
		if di := ep.deliveries.held(l, u.Ref); di != 0 && u.Incarnation == l.sub.address.inc {
			r.State = command.StillHeld
			d := ep.deliveries.records.At(di)
			d.flags |= deliverySeen | deliveryMarked
			d.announced = 0
			ep.deliveries.mark(di)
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

// sendUnseen sends again the link's deliveries that resolveUnsettled has not marked, and clears the marks. The
// client did not list those deliveries as unsettled, which proves that it never received them
// (docs/reference/amqp-extensions.md).
func (ep *endpoints) sendUnseen(l *link) {
	for di := l.first; di != 0; di = ep.deliveries.records.At(di).next {
		if d := ep.deliveries.records.At(di); d.flags&deliveryMarked != 0 {
			d.flags &^= deliveryMarked
			continue
		}
		ep.dispatcher.announce(l, di)
		ep.deliveries.mark(di)
		ep.entry.steps++
	}
}

// changeLinkEnd detaches or closes a consumer link at the client's request. Deliveries that never reached the
// client return unchanged. A link that is only detached keeps the others, and a closed link keeps only those
// that open transactions have enlisted.
func (ep *endpoints) changeLinkEnd(c *command.LinkEnd, p *plan) {
	l := p.link
	ep.jobs.endCreatorLink(p.conn, c.Link)
	if l.gone {
		return
	}
	ep.dispatcher.returnUnwritten(l, c.Unwritten)
	ep.dispatcher.returnUnreceived(l, c.Received)
	if l.gone { // the link had already ended, and has just returned its last delivery
		return
	}
	if ep.cluster.has(command.LastConsumerFreesName) && l.endsSharedSubscription(c.Closed) {
		ep.subscriptions.end(l.sub)
	}
	// A link that is only detached may resume. A pre-settled link cannot, so it ends, which consumes its remaining
	// deliveries (rule C13 in internal/rules.md).
	if !c.Closed && !l.presettled {
		ep.stopLink(l)
		ep.links.dropIfDrained(l)
		return
	}
	if s := l.session; s != nil && s.links[l.name] == l {
		if r := s.results[l.name]; r != nil {
			ep.dispatcher.dropResults(r)
		}
	}
	ep.splitEnlisted(l, c.Enlisted)
	if sub := l.sub; c.Terminus && sub.ofTopic() && sub.options.Durable && sub.checkClientMayDelete() == nil &&
		!slices.ContainsFunc(sub.links, func(x *link) bool { return x != l }) {
		// the client has closed the last consumer, which unsubscribes (AMQP 1.0 section 2.6.4)
		ep.subscriptions.end(sub)
	}
	ep.endLink(l, ruleClosed)
}

// endsSharedSubscription reports whether l is the last consumer of a shared subscription that is not durable, and its
// client will not resume it. The name must then be free at once, even if deliveries still wait for a transaction.
func (l *link) endsSharedSubscription(closed bool) bool {
	s, final := l.sub, closed || l.session == nil || l.session.rollBackOnLoss
	return final && s.options.Named() && !s.options.Durable && s.pinnedBy == nil && len(s.links) == 1 && s.links[0] == l
}

// stopLink ends a link, but leaves it on its connection with the deliveries that it holds. The client can still
// settle them, or resume the link.
func (ep *endpoints) stopLink(l *link) {
	ep.links.setCredit(l, 0, 0)
	if !l.ended {
		l.ended = true
		ep.links.markLink(l)
		ep.leaveSubscription(l)
	}
}

// leaveSubscription removes a link from its subscription's live links, and frees the messages and groups that
// were tied to it.
func (ep *endpoints) leaveSubscription(l *link) {
	if ep.links.leaveSubscription(l) && !l.sub.address.deleting && len(l.sub.restricted) > 0 {
		ep.backlog.forgetExclusions(l.sub)
	}
	ep.backlog.releaseGroups(l) // after forgetExclusions, which may have returned messages to their groups
	if ep.policies.exclusive(l.sub) || ep.policies.holdsForBounced(l.sub) {
		ep.subscriptions.requestDispatch(l.sub) // another link may become the only one that receives
	}
}

// splitEnlisted moves the deliveries that are enlisted in open transactions to a new, already ended link with
// the same number. That link replaces l on its connection, and keeps the deliveries until the transactions are
// decided. If the log entry has no ID left for a new link, the deliveries stay with l and are returned, so
// their transactions roll back.
func (ep *endpoints) splitEnlisted(l *link, refs []command.DeliveryRef) {
	var stub *link
	for _, ref := range refs {
		di := ep.deliveries.held(l, ref)
		if di == 0 || ep.entry.position > maxIDPosition {
			continue
		}
		if stub == nil {
			stub = &link{
				id: command.IndexPosition(ep.entry.index, ep.entry.position), sub: l.sub, number: l.number,
				session: l.session, name: l.name, presettled: l.presettled, ended: true,
			}
		}
		if stub.slot == 0 {
			ep.links.addLink(stub)
		}
		ep.dispatcher.transfer(l, stub, di)
	}
	if stub == nil {
		return
	}
	c := l.conn
	ep.links.unlinkConn(l)
	stub.conn = c
	stub.joinConn()
	if s := l.session; s != nil && s.links[l.name] == l {
		s.links[l.name] = stub
	}
	ep.links.markLink(stub)
}

// detachLink takes a link off its connection to wait for its session to resume. rule is how its deliveries are
// counted if the grace period ends first.
func (ep *endpoints) detachLink(l *link, rule endRule) {
	ep.links.setCredit(l, 0, 0)
	ep.links.unlinkConn(l)
	l.graceRule = rule
	ep.links.markLink(l)
	ep.entry.steps++
}

// endLink ends a link permanently. A job returns its deliveries, possibly over several log entries, and counts
// them according to rule.
func (ep *endpoints) endLink(l *link, rule endRule) {
	if l.bridge != nil {
		if l.bridge.numbered {
			ep.parkLink(l)
			return
		}
		rule = ruleClosed // a bridge's failure is never the fault of a message
	}
	ep.links.setCredit(l, 0, 0)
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
	l.returnRule = rule
	ep.links.startReturn(l)
}

// changeAllow adds to a link's credit.
func (ep *endpoints) changeAllow(c *command.Allow, p *plan) {
	l := p.link
	if l.ended {
		return
	}
	if c.Handlers != command.NoWorker && c.Handlers != l.handlers {
		ep.links.setHandlers(l, c.Handlers)
		ep.backlog.shareGroups(l)
	}
	ep.links.setCredit(l, min(l.credit+min(c.Messages, maxCredit), maxCredit),
		min(l.byteCredit+min(c.Bytes, maxByteCredit), maxByteCredit))
}

// changeWithdraw takes back a link's credit, and returns the deliveries that its client has not been sent.
func (ep *endpoints) changeWithdraw(c *command.Withdraw, p *plan) {
	if l := p.link; l != nil {
		ep.links.setCredit(l, 0, 0)
		ep.dispatcher.returnUnwritten(l, c.Unwritten)
		ep.dispatcher.returnUnreceived(l, c.Received)
	}
	e := ep.entry.emit(p.conn, command.EffectWithdrawn)
	e.Link, e.Request = c.Link, c.Request
}

// endHung ends the links that have exceeded their settle-timeout, until entry.steps reaches limit. Their
// deliveries are counted as for a lost connection (C13).
func (ep *endpoints) endHung(limit int) {
	for ; ep.links.unsettled.Next() <= ep.cluster.uptime && ep.entry.steps < limit; ep.entry.steps++ {
		l := ep.links.unsettled.Items[0]
		if ms := ep.policies.settleTimeout(l); ms != 0 {
			e := ep.entry.emit(l.conn, command.EffectLinkEnded)
			e.Link = l.number
			e.Refusal = refusal(command.CondDetached, "a delivery from %+.300q wasn't settled within its settle-timeout of "+
				"%d ms; the link's messages return to the queue: attach again", l.sub.address.name, ms)
			ep.jobs.endCreatorLink(l.conn, l.number)
			if !l.gone {
				ep.endLink(l, ruleConnLost)
			}
		}
		ep.links.resetSettleTimer(l)
	}
}

// detachConsumers ends the links of a queue, and returns their deliveries without a failure. It leaves bridges, and
// links without a connection, which look their queue up again when they resume.
func (ep *endpoints) detachConsumers(q *address, why *command.Refusal) {
	for _, l := range slices.Clone(q.queue.links) {
		if l.conn == nil || l.bridge != nil {
			continue
		}
		e := ep.entry.emit(l.conn, command.EffectLinkEnded)
		e.Link, e.Refusal = l.number, why
		rule := ruleClosed
		if l.presettled {
			rule = ruleNodeLost // its gateway node has not reported what it wrote
		}
		ep.endLink(l, rule)
	}
}
