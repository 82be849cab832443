package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// keyOf is the identity of a subscription of a connection's.
func keyOf(c *conn, s *command.Subscription) subscriptionKey {
	key := subscriptionKey{principal: c.client.key.principal, name: s.Name, durable: s.Durable}
	if !s.Global {
		key.container = c.identity.container
	}
	return key
}

// wanted is what a consumer asks for, without what means nothing.
func wanted(s command.Subscription) command.Subscription {
	if !s.Named() {
		return command.Subscription{NoLocal: s.NoLocal}
	}
	return s
}

// maxSubscriptions bounds the subscriptions of a topic.
const maxSubscriptions = 100_000

// checkSubscribe finds which subscription a consumer of a topic reads: an identity's, or none yet. It may have to be
// replaced (replace).
func (ad *addressTable) checkSubscribe(c *command.LinkOpen, p *plan) *command.Refusal {
	is := &c.Subscription
	if p.address != nil && p.address.living >= maxSubscriptions {
		return refusal(command.CondLimit, "topic %q has %d subscriptions, which is the limit; delete some",
			c.Address, maxSubscriptions)
	}
	if !is.Named() {
		return nil
	}
	if is.Durable && p.address != nil && p.address.owned() {
		return refusal(command.CondNotAllowed, "%s is a temporary topic, so it can't have durable subscriptions",
			p.address.name)
	}
	if is.Name == "" || len(is.Name) > maxSubscriptionName {
		return refusal(command.CondInvalid, "a durable or shared subscription needs a name of 1 to 4,096 bytes, not %d",
			len(is.Name))
	}
	s := ad.named[keyOf(p.conn, is)]
	if s == nil {
		return nil
	}
	if s.address == p.address && s.is == *is && s.filter.same(p.filter) {
		if c.NoTakeOver && !is.Shared && s.attached() > 0 {
			return alreadyRead(s)
		}
		p.subscription = s
		return nil
	}
	if s.attached() > 0 {
		return refusal(command.CondLocked,
			"subscription %q is in use with another topic, selector, no-local or sharing: close its consumers first",
			s.fullName())
	}
	// Jakarta Messaging 3.1, 8.3.4: no reason to begin anew, which would cost it its messages
	if s.is.Shared != is.Shared {
		return refusal(command.CondNotAllowed, "subscription %q exists, and a shared and an unshared one can't have the "+
			"same name: use another name, or unsubscribe first", s.fullName())
	}
	p.replace = s
	return nil
}

// checkFind finds the subscription that a consumer without an address means: JMS ends a durable subscription so.
func (ad *addressTable) checkFind(c *command.LinkOpen, p *plan) *command.Refusal {
	is := c.Subscription
	is.Durable = true
	s := ad.named[keyOf(p.conn, &is)]
	switch {
	case s == nil:
		return refusal(command.CondNotFound, "there is no durable subscription %q here", is.Name)
	case s.attached() > 0:
		return refusal(command.CondLocked, "subscription %q is in use: close its consumers first", s.fullName())
	}
	p.subscription, p.address = s, s.address
	return nil
}

// newSubscription adds a subscription that gets what is published from now on.
func (ad *addressTable) newSubscription(
	a *address, key subscriptionKey, is command.Subscription, f *filter,
) *subscription {
	s := &subscription{id: command.IndexPlace(ad.entry.index, ad.entry.position), address: a}
	s.key, s.is, s.filter = key, is, f
	for _, next := range a.lanes {
		s.lanes = append(s.lanes, lane{cursor: next})
	}
	ad.addSubscription(s)
	ad.markSubscription(s)
	ad.markPosition(s)
	return s
}

// addSubscription gives a topic's subscription a slot and its places.
func (ad *addressTable) addSubscription(s *subscription) {
	if n := len(ad.freeSubscription); n > 0 {
		s.slot = ad.freeSubscription[n-1]
		ad.freeSubscription = ad.freeSubscription[:n-1]
		ad.subscriptions[s.slot] = s
	} else {
		s.slot = uint32(len(ad.subscriptions))
		ad.subscriptions = append(ad.subscriptions, s)
	}
	ad.subscriptionByID[s.id] = s
	a := s.address
	a.subs = append(a.subs, s) // ids rise
	s.goneBytes = a.publishedBytes
	if s.is.NoLocal {
		a.noLocal = append(a.noLocal, s)
	}
	if s.over() {
		return
	}
	a.living++
	ad.access.accounts.of(s.key.principal).queues++
	if s.is.Named() && !s.ending {
		ad.named[s.key] = s
	}
}

// endSubscription frees a subscription's identity; it goes with its last link.
func (ad *addressTable) endSubscription(s *subscription) {
	if ad.named[s.key] == s {
		delete(ad.named, s.key)
	}
	ad.unhold(s)
	if !s.ending {
		s.ending = true
		ad.markSubscription(s)
	}
	ad.release(s)
}

// release ends a topic's subscription that isn't to outlive its last link.
func (ad *addressTable) release(s *subscription) {
	if s.slot == 0 || s.refs > 0 || s.over() || s.is.Durable && !s.ending || s.holder != nil {
		return
	}
	if ad.named[s.key] == s {
		delete(ad.named, s.key)
	}
	a := s.address
	a.living--
	ad.access.accounts.of(s.key.principal).queues--
	s.left = s.fresh() + s.deliveries
	s.dying, s.turn = true, 0
	ad.pauseSubscription(s, false)
	ad.dropGroups(s)
	ad.entry.steps++
	if s.left == 0 {
		ad.forgetSubscription(s)
		return
	}
	s.returned, s.picky, s.doomed, s.count, s.delayed = nil, nil, nil, 0, 0
	for i, next := range a.lanes {
		s.lanes[i] = lane{cursor: s.lanes[i].cursor, from: firstOf(next), to: next}
	}
	ad.markSubscription(s)
	ad.markPosition(s)
	ad.work(s)
}

// forgetSubscription forgets a topic's subscription for which nothing is pending.
func (ad *addressTable) forgetSubscription(s *subscription) {
	a := s.address
	same := func(x *subscription) bool { return x == s }
	a.subs = slices.DeleteFunc(a.subs, same)
	a.noLocal = slices.DeleteFunc(a.noLocal, same)
	ad.working = slices.DeleteFunc(ad.working, same)
	s.gone = true
	ad.subscriptions[s.slot] = nil
	ad.freeSubscription = append(ad.freeSubscription, s.slot)
	delete(ad.subscriptionByID, s.id)
	ad.lapse(a)
	ad.markSubscription(s)
	ad.markPosition(s)
}

// subscription reads a topic's subscription, or where it stands.
func (m *loader) subscription(kind byte, k, v *fields) error {
	id := k.be64()
	if kind == keyPosition {
		s := m.addresses.subscriptionByID[id]
		if s == nil {
			return missing("the subscription")
		}
		s.position.stored = true
		m.position(s, v)
		return nil
	}
	s := &subscription{object: object{stored: true}, id: id}
	if s.address = m.addresses.byInc[command.Incarnation(v.uint())]; s.address == nil {
		return missing("the topic")
	}
	flags := v.byte()
	s.dying, s.ending = flags&1 != 0, flags&2 != 0
	s.is = command.Subscription{
		Durable: flags&4 != 0, Shared: flags&8 != 0, Global: flags&16 != 0, NoLocal: flags&32 != 0, Name: v.string(),
	}
	s.key = subscriptionKey{principal: v.string(), container: v.string(), name: s.is.Name, durable: s.is.Durable}
	if flags&64 != 0 {
		c := m.clients.conns[command.ConnID(v.uint())]
		if c == nil {
			return missing("the connection")
		}
		s.holdBy(c, v.byte()&1 != 0)
	}
	var text string
	if flags&128 != 0 {
		text = v.string()
	}
	var err error
	if s.filter, err = newFilter(v.b); err != nil {
		return stored(err)
	}
	if v.b = nil; s.filter != nil {
		s.filter.text = text
	}
	m.addresses.addSubscription(s)
	return nil
}
