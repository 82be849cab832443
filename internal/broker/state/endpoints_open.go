package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file attaches consumer links. A command's check step only reads, and leaves its findings in the plan p for
// the change step, which cannot fail. A dynamic link asks the broker to create a temporary address for it. A link
// of a resumable session has a name in that session, under which the client can attach it again after a failover.

// checkLinkOpen checks the attach of a consumer, and leaves its address, subscription and selector in p.
func (ep *endpoints) checkLinkOpen(c *command.LinkOpen, p *plan) checkResult {
	dynamic := c.Dynamic != command.DynamicNone
	if c.Address == "" && c.Subscription.Name == "" && !dynamic {
		return p.refuse(refusal(command.CondInvalid, "a consumer needs an address"))
	}
	if dynamic {
		if refused := ep.temporaries.checkDynamic(c.Dynamic, c.Lifetime, c.Address, p.conn); refused != nil {
			return p.refuse(refused)
		}
		if c.Subscription.Named() {
			return p.refuse(refusal(command.CondNotImplemented, "a dynamic node whose first subscription is durable or "+
				"shared isn't supported: create it, then subscribe"))
		}
	}
	if refused := ep.addresses.checkWildcard(c); refused != nil {
		return p.refuse(refused)
	}
	if refused := ep.checkAttach(p, c.Link, c.Session, c.Name, c.Address, c.Create && c.Address != "" &&
		!dynamic, c.Routing); refused != nil {
		return p.refuse(refused)
	}
	if refused := cmp.Or(checkOwner(p.address, p.conn), checkCreatorLink(p, c.Name, false)); refused != nil {
		return p.refuse(refused)
	}
	var err error
	if p.filter, err = newFilter(c.Filter); err != nil {
		return p.refuse(refusal(command.CondInvalid, "the selector can't be read: %v", err))
	}
	if p.filter.typed() && !ep.cluster.has(command.TypedSelectors) {
		return p.refuse(refusal(command.CondInvalid, "the selector's form needs feature level 3"))
	}
	refused := ep.subscriptions.followBinding(c, p)
	switch {
	case refused != nil:
	// The address is new, so there is no subscription to look for.
	case dynamic:
	case c.Address == "":
		refused = ep.subscriptions.checkFind(c, p)
	case c.Subscription.Existing:
		refused = ep.subscriptions.checkQualified(c, p)
	case (p.address == nil && c.Routing == command.Multicast) || (p.address != nil && p.address.topic):
		refused = ep.subscriptions.checkSubscribe(c, p)
	}
	if refused == nil {
		refused = ep.addresses.checkSendOnly(c, p.address)
	}
	if s := p.subscription; refused == nil && (s == nil || !s.filter.same(p.filter)) {
		refused = ep.totals.checkFilter(p.filter)
	}
	if refused == nil && c.Bridge != nil {
		refused = ep.checkBridgeLink(c, p)
	}
	if refused == nil && p.conn.account.quotas.Queues != 0 {
		refused = ep.addresses.consumerOverQuota(c, p)
	}
	if refused != nil {
		return p.refuse(refused)
	}
	return proceed
}

// changeLinkOpen attaches a consumer. It creates the address if necessary, and either resumes the session's
// link of that name or opens a new one.
func (ep *endpoints) changeLinkOpen(c *command.LinkOpen, p *plan) {
	id := command.IndexPosition(ep.entry.index, ep.entry.position)
	a := p.address
	switch {
	case c.Dynamic != command.DynamicNone:
		a = ep.temporaries.create(command.Incarnation(id), p.conn, c.Link, c.Dynamic, c.Lifetime)
	case a == nil:
		a = ep.addresses.autoCreate(command.Incarnation(id), c.Address, c.Routing, 0, p.conn.account)
		ep.subscriptions.addDisposal(a.queue, c.Disposal)
	}
	l := ep.resumeLink(a, c, p)
	if l == nil {
		l = ep.openLink(id, a, c, p)
	}
	if s := p.session; s != nil {
		if r := s.results[c.Name]; r != nil && !c.Resume {
			ep.dispatcher.dropResults(r)
		}
	}
	ep.links.markLink(l)
	var last uint64
	if c.Bridge != nil {
		last = ep.grantClaim(c.Bridge, p)
	}
	e := ep.entry.emit(p.conn, command.EffectLinkOpened)
	e.Link, e.Request = c.Link, c.Request
	detail := &command.LinkOpened{
		Incarnation: a.inc, Address: a.name, Resumed: ep.resolveUnsettled(l, c),
		Routing: a.routing(),
	}
	detail.SettleTimeout = ep.policies.rulesOf(a).settleTimeout
	detail.Exclusive = ep.policies.exclusive(l.sub)
	if c.Bridge != nil {
		detail.BridgeLast, detail.Cluster = last, ep.cluster.id
	}
	if a.topic {
		detail.Subscription, detail.Filter = l.sub.options, l.sub.filter.bytes()
		detail.SubscriptionID, detail.Undeletable = l.sub.id, l.sub.checkClientMayDelete()
	}
	if to := ep.addresses.boundTo(a); to != nil {
		subscribes := to.topic && to.name == c.Address && !c.Subscription.Existing
		detail.Bound = &command.Binding{Address: to.name, Routing: to.routing(), Subscribes: subscribes}
	}
	if x := l.sub.disposal; x != nil {
		detail.Disposal = x.Disposal
	}
	e.Detail = detail
	ep.sendUnseen(l) // does nothing for a new link
}

// openLink creates a consumer link.
func (ep *endpoints) openLink(id uint64, a *address, c *command.LinkOpen, p *plan) *link {
	l := &link{
		id: id, sub: a.queue, conn: p.conn, number: c.Link, session: p.session, name: c.Name, presettled: c.Presettled,
		filter: p.filter,
	}
	if a.topic {
		l.sub, l.shares = ep.subscribe(a, c, p), ep.subscriptions.shares(c)
		l.filter = ep.subscriptions.ownFilter(c, l.sub, p.filter)
	}
	if l.shares {
		ep.backlog.countHeldGroups(l.sub)
	}
	ep.links.addLink(l)
	if l.filter == nil {
		ep.subscriptions.noteFilterText(l.sub, c.FilterText)
	} else {
		ep.store.makeRoomForIndex(a, l.filter.key)
	}
	if !l.sub.pinUntilClose {
		ep.subscriptions.unpin(l.sub) // its connection no longer needs to keep it alive, because its consumers do
	}
	if l.session != nil {
		l.session.links[l.name] = l
	}
	return l
}

// resumeLink reattaches the session's link with the requested name, and returns it. It returns nil if there is
// no such link. If the link exists but cannot be resumed, it ends that link and returns nil. That happens if
// the client did not ask to resume, either link is pre-settled, or the subscription or selector differs.
func (ep *endpoints) resumeLink(a *address, c *command.LinkOpen, p *plan) *link {
	if p.session == nil {
		return nil
	}
	old := p.session.links[c.Name]
	if old == nil {
		return nil
	}
	same := old.sub == a.queue && old.filter.same(p.filter)
	if a.topic {
		same = old.sub.address == a && !old.sub.unreachable() && old.sub.options == effectiveOptions(c.Subscription) &&
			old.sub.filter.same(p.filter)
		if c.Subscription.Existing {
			same = old.sub == p.subscription && old.filter.same(ep.subscriptions.ownFilter(c, old.sub, p.filter))
		}
	}
	if c.Resume && !c.Presettled && !old.presettled && same {
		if old.conn != nil && !old.ended {
			ep.entry.emitStolen(old.conn, old.number)
		}
		ep.reattach(old, p.conn, c.Link)
		return old
	}
	if s := p.subscription; s != nil {
		// the new link needs this subscription, so ending the old link must not delete it
		s.retain()
		defer s.release()
	}
	ep.replaceLink(old)
	return nil
}

// reattach puts a session's link on a connection again, with the deliveries that it holds.
func (ep *endpoints) reattach(l *link, c *conn, number uint32) {
	ep.links.unlinkConn(l)
	ep.links.setCredit(l, 0, 0)
	if l.ended {
		l.ended = false
		ep.links.joinSubscription(l)
		ep.backlog.resumeGroups(l)
	}
	l.conn = c
	l.number = number
	l.graceRule = 0
	l.announced = 0
	l.joinConn()
	ep.links.resetSettleTimer(l)
	ep.links.markCredit(l)
}

// subscribe returns the subscription for a new consumer of a topic: the one that the check step found, or a new
// one. If an existing subscription is unshared, its current consumer is ended.
func (ep *endpoints) subscribe(a *address, c *command.LinkOpen, p *plan) *subscription {
	if p.replace != nil {
		ep.subscriptions.end(p.replace)
	}
	if s := p.subscription; s != nil {
		ep.subscriptions.upgradeFilter(s, p.filter)
		if !c.Subscription.Existing {
			ep.subscriptions.makeExplicit(s)
		}
		if !s.options.Shared && !ep.subscriptions.shares(c) {
			for _, l := range slices.Clone(s.links) {
				ep.takeOver(l)
			}
		}
		return s
	}
	var key subscriptionKey
	options := effectiveOptions(c.Subscription)
	if options.Named() || options.NoLocal {
		key = keyOf(p.conn, &options)
	} else if ep.access.recordsCreator(p.conn.account) {
		// An unnamed subscription records its user only for the quota of queues.
		key.principal = p.conn.account.name
	}
	s := ep.subscriptions.create(a, key, options, p.filter)
	ep.subscriptions.addDisposal(s, c.Disposal)
	return s
}

// takeOver ends the link of an unshared subscription because a new consumer replaces it.
func (ep *endpoints) takeOver(l *link) {
	rule := ruleClosed
	if l.conn != nil {
		if l.presettled {
			// The link's node has not reported which messages it wrote, so they count as lost.
			rule = ruleNodeLost
		}
		ep.entry.emitStolen(l.conn, l.number)
	} else if l.graceRule != 0 {
		rule = l.graceRule
	}
	ep.endLink(l, rule)
}
