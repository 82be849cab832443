package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func (ep *endpoints) checkLinkOpen(c *command.LinkOpen, p *plan) checkResult {
	dynamic := c.Dynamic != command.DynamicNone
	if c.Address == "" && c.Subscription.Name == "" && !dynamic {
		return p.refuse(refusal(command.CondInvalid, "a consumer needs an address"))
	}
	if dynamic {
		if no := ep.addresses.checkDynamic(c.Dynamic, c.Lifetime, c.Address, p.conn); no != nil {
			return p.refuse(no)
		}
		if c.Subscription.Named() {
			return p.refuse(refusal(command.CondNotImplemented, "a dynamic node whose first subscription is durable or "+
				"shared isn't supported: create it, then subscribe"))
		}
	}
	if no := ep.addresses.checkWildcard(c); no != nil {
		return p.refuse(no)
	}
	if no := ep.openable(p, c.Link, c.Session, c.Name, c.Address, c.Create && c.Address != "" &&
		!dynamic, c.Routing); no != nil {
		return p.refuse(no)
	}
	if no := cmp.Or(checkOwner(p.address, p.conn), checkMaker(p, c.Name, false)); no != nil {
		return p.refuse(no)
	}
	var err error
	if p.filter, err = newFilter(c.Filter); err != nil {
		return p.refuse(refusal(command.CondInvalid, "the selector can't be read: %v", err))
	}
	if p.filter.typed() && !ep.cluster.since(command.Level3) {
		return p.refuse(refusal(command.CondInvalid, "the selector's form needs feature level 3"))
	}
	var no *command.Refusal
	switch {
	case dynamic:
	case c.Address == "":
		no = ep.addresses.checkFind(c, p)
	case c.Subscription.Existing:
		no = ep.addresses.checkQualified(c, p)
	case p.address == nil && c.Routing == command.Multicast || p.address != nil && p.address.topic:
		no = ep.addresses.checkSubscribe(c, p)
	}
	if no == nil && p.conn.account.quotas.Queues != 0 {
		no = ep.addresses.consumerOverQuota(c, p)
	}
	if no != nil {
		return p.refuse(no)
	}
	return proceed
}

func (ep *endpoints) changeLinkOpen(c *command.LinkOpen, p *plan) {
	id := command.IndexPlace(ep.entry.index, ep.entry.position)
	a := p.address
	switch {
	case c.Dynamic != command.DynamicNone:
		a = ep.addresses.addTemporary(command.Incarnation(id), p.conn, c.Link, c.Dynamic, c.Lifetime)
	case a == nil:
		a = ep.addresses.addByUse(command.Incarnation(id), c.Address, c.Routing, 0, p.conn.account)
	}
	l := ep.resumed(a, c, p)
	if l == nil {
		l = ep.openLink(id, a, c, p)
	}
	if s := p.session; s != nil {
		if r := s.results[c.Name]; r != nil && !c.Resume {
			ep.dispatcher.dropResults(r)
		}
	}
	ep.links.markLink(l)
	e := ep.entry.emit(p.conn, command.EffectLinkOpened)
	e.Link, e.Request = c.Link, c.Request
	detail := &command.LinkOpened{Incarnation: a.inc, Address: a.name, Resumed: ep.resume(l, c), Routing: a.routing()}
	detail.SettleTimeout = ep.policies.rulesOf(a).settleTimeout
	if a.topic {
		detail.Subscription, detail.Filter = l.sub.is, l.sub.filter.bytes()
	}
	e.Detail = detail
	ep.sendUnseen(l) // a new link holds nothing
}

// openLink makes a link.
func (ep *endpoints) openLink(id uint64, a *address, c *command.LinkOpen, p *plan) *link {
	l := &link{
		id: id, sub: a.queue, conn: p.conn, number: c.Link, session: p.session, name: c.Name, presettled: c.Presettled,
		filter: p.filter,
	}
	if a.topic {
		l.sub, l.shares = ep.subscribe(a, c, p), ep.addresses.shares(c)
		l.filter = ep.addresses.ownFilter(c, l.sub, p.filter)
	}
	ep.links.addLink(l)
	if l.filter == nil {
		ep.addresses.noteFilterText(l.sub, c.FilterText)
	}
	if !l.sub.lasting {
		ep.addresses.unhold(l.sub) // from now on its consumers keep it
	}
	if l.session != nil {
		l.session.links[l.name] = l
	}
	return l
}

// resumed is the session's link of that name, attached anew. One that isn't what the client resumes ends.
func (ep *endpoints) resumed(a *address, c *command.LinkOpen, p *plan) *link {
	if p.session == nil {
		return nil
	}
	old := p.session.links[c.Name]
	if old == nil {
		return nil
	}
	same := old.sub == a.queue && old.filter.same(p.filter)
	if a.topic {
		same = old.sub.address == a && !old.sub.over() && old.sub.is == wanted(c.Subscription) &&
			old.sub.filter.same(p.filter)
		if c.Subscription.Existing {
			same = old.sub == p.subscription && old.filter.same(ep.addresses.ownFilter(c, old.sub, p.filter))
		}
	}
	if c.Resume && !c.Presettled && !old.presettled && same {
		if old.conn != nil && !old.ended {
			ep.entry.emitStolen(old.conn, old.number)
		}
		ep.adopt(old, p.conn, c.Link)
		return old
	}
	if s := p.subscription; s != nil { // which the newcomer wants
		s.refs++
		defer func() { s.refs-- }()
	}
	ep.replaceLink(old)
	return nil
}

// adopt attaches a session's link to a connection anew, with what it holds.
func (ep *endpoints) adopt(l *link, c *conn, number uint32) {
	ep.links.unlinkConn(l)
	ep.links.setAllowance(l, 0, 0)
	if l.ended {
		l.ended = false
		ep.links.joinSubscription(l)
		ep.backlog.resumeGroups(l)
	}
	l.conn, l.number, l.lost, l.told = c, number, 0, 0
	c.links[number] = l
	ep.links.awaitSettlement(l)
	ep.links.markAllowance(l)
}

// subscribe is the subscription that the plan of a LinkOpen found, or a new one.
func (ep *endpoints) subscribe(a *address, c *command.LinkOpen, p *plan) *subscription {
	if p.replace != nil {
		ep.addresses.endSubscription(p.replace)
	}
	if s := p.subscription; s != nil {
		ep.addresses.upgradeFilter(s, p.filter)
		if !s.is.Shared && !ep.addresses.shares(c) {
			for _, l := range slices.Clone(s.links) {
				ep.takeOver(l)
			}
		}
		return s
	}
	var key subscriptionKey
	is := wanted(c.Subscription)
	if is.Named() || is.NoLocal {
		key = keyOf(p.conn, &is)
	} else if ep.access.attributes(p.conn.account) {
		key.principal = p.conn.account.name
	}
	return ep.addresses.newSubscription(a, key, is, p.filter)
}

// takeOver ends an unshared subscription's link for a newcomer.
func (ep *endpoints) takeOver(l *link) {
	rule := ruleClosed
	if l.conn != nil {
		if l.presettled {
			rule = ruleHomeLost
		}
		ep.entry.emitStolen(l.conn, l.number)
	} else if l.lost != 0 {
		rule = l.lost
	}
	ep.endLink(l, rule)
}
