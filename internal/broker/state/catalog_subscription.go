package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file lets a client declare, drop and query a named subscription without attaching a consumer to it. A
// command's check step only reads, and leaves its findings in the plan p for the change step, which cannot fail. A
// declared subscription that is not durable is pinned to its connection, which keeps it alive without consumers.

// keyNamed returns the key of the subscription that connection c refers to as n. The key always has c's own
// user.
func keyNamed(n command.SubscriptionName, c *conn) subscriptionKey {
	return subscriptionKey{principal: c.client.key.principal, container: n.ClientID, name: n.Name, durable: n.Durable}
}

// declared returns the options of the subscription that c asks for.
func declared(c *command.SubscriptionDeclare) command.Subscription {
	global := c.ClientID == ""
	return command.Subscription{
		Name: c.Name, Durable: c.Durable, Global: global, Shared: c.Shared || global || !c.Durable,
	}
}

// checkDeclare checks a SubscriptionDeclare. It sets p.subscription if an equal subscription exists, and
// p.address if the topic does. If a bound queue takes the place of the subscription, p.address is that queue.
func (cg *catalog) checkDeclare(c *command.SubscriptionDeclare, p *plan) *command.Refusal {
	var err error
	p.filter, err = newFilter(c.Filter)
	switch {
	case err != nil:
		return refusal(command.CondInvalid, "the selector can't be read: %v", err)
	case c.Name == "" || len(c.Name) > command.MaxSubscriptionName || len(c.ClientID) > maxClientID:
		return refusal(command.CondInvalid, "a subscription needs a name of 1 to 4,096 bytes, "+
			"and its client ID has at most 4,096")
	case c.Durable && c.Temporary:
		return refusal(command.CondInvalid, "a subscription can't be both durable and temporary")
	}
	if refused := cg.checkTopic(c, p); refused != nil {
		return refused
	}
	if s := cg.subscriptions.named[keyNamed(c.SubscriptionName, p.conn)]; s != nil {
		if s.address != p.address || s.options != declared(c) || !s.filter.same(p.filter) {
			if s.declared {
				return cmp.Or(cg.access.checkUnsubscribe(p.conn, s),
					s.refuseOtherReader(command.CondPrecondition, c.Topic, declared(c), c.FilterText))
			}
			return refusal(command.CondPrecondition, "subscription %q exists with another topic, selector, no-local or "+
				"sharing: use another name, or delete it first", s.fullName())
		}
		p.subscription = s
		return nil
	}
	key := keyNamed(c.SubscriptionName, p.conn)
	q, refused := cg.subscriptions.subscriberQueue(p.address, key, p.filter, false, p.conn)
	if q != nil || refused != nil {
		p.address = q
		return refused
	}
	if refused = cg.subscriptions.checkNoNamesake(p.address, key); refused == nil && c.Implicit {
		refused = cg.subscriptions.checkNoQualifiedNamesake(p.address, c.Name, p.conn)
	}
	needed := 1
	switch {
	case refused != nil:
		return refused
	case p.address == nil:
		needed += p.conn.account.newQueues(c.Topic, command.Multicast)
	case p.address.liveSubs >= maxSubscriptions:
		return refusal(command.CondLimit, "topic %q has %d subscriptions, which is the limit; delete some",
			c.Topic, maxSubscriptions)
	}
	if !c.Durable && len(p.conn.pinned) >= maxPinned {
		return refusal(command.CondLimit, "this connection has %d temporary subscriptions, which is the limit; "+
			"delete some", maxPinned)
	}
	return cmp.Or(cg.checkPosition(), cg.addresses.queuesOverQuota(p.conn.account, needed))
}

// checkTopic finds the topic of a new subscription, or checks that it can be created.
func (cg *catalog) checkTopic(c *command.SubscriptionDeclare, p *plan) *command.Refusal {
	a := cg.addresses.byName[c.Topic]
	p.address = a
	if a == nil {
		return cmp.Or(cg.addresses.checkWildcard(&command.LinkOpen{Address: c.Topic, Routing: command.Multicast}),
			cg.addresses.checkAutoCreate(c.Topic, command.Multicast, c.Create))
	}
	if refused := cmp.Or(cg.addresses.checkRouting(a, command.Multicast), checkOwner(a, p.conn)); refused != nil {
		return refused
	}
	if c.Durable && a.owned() {
		return refusal(command.CondNotAllowed, "%s is a temporary topic, so it can't have durable subscriptions", a.name)
	}
	return nil
}

// declare creates the topic and the subscription unless they exist.
func (cg *catalog) declare(c *command.SubscriptionDeclare, p *plan) {
	s, a := p.subscription, p.address
	if a == nil {
		a = cg.addresses.autoCreate(cg.incarnation(), c.Topic, command.Multicast, 0, p.conn.account)
	}
	if !a.topic {
		return
	}
	if s == nil {
		s = cg.subscriptions.create(a, keyNamed(c.SubscriptionName, p.conn), declared(c), p.filter)
		if !c.Durable {
			s.pin(p.conn, c.Temporary)
		}
		if c.Implicit && p.filter == nil {
			s.implicitSince = a.nextOrdinal()
		}
	} else if !c.Implicit {
		cg.subscriptions.makeExplicit(s)
	}
	cg.subscriptions.upgradeFilter(s, p.filter)
	cg.subscriptions.noteFilterText(s, c.FilterText)
}

func (cg *catalog) checkDrop(c *command.SubscriptionDrop, p *plan) *command.Refusal {
	p.subscription = cg.subscriptions.named[keyNamed(c.SubscriptionName, p.conn)]
	switch s := p.subscription; {
	case s == nil:
		return cmp.Or(cg.subscriptions.checkNotBound(keyNamed(c.SubscriptionName, p.conn), p.conn),
			refusal(command.CondNotFound, "there is no subscription %+.300q", c.Name))
	case s.attached() > 0:
		return refusal(command.CondLocked, "subscription %q is in use: close its consumers first", s.fullName())
	}
	return cmp.Or(cg.access.checkUnsubscribe(p.conn, p.subscription), p.subscription.checkClientMayDelete())
}

func (cg *catalog) describeSubscription(name command.SubscriptionName, c *conn) *command.SubscriptionInfo {
	s := cg.subscriptions.named[keyNamed(name, c)]
	if s == nil {
		return &command.SubscriptionInfo{}
	}
	return &command.SubscriptionInfo{
		Exists: true, ID: s.id, Topic: s.address.name, Shared: s.options.Shared, Temporary: s.pinUntilClose,
		NoLocal: s.options.NoLocal, Filter: s.filter.bytes(), FilterText: s.filter.sourceText(), Consumers: s.attached(),
		Messages: s.depth(),
	}
}
