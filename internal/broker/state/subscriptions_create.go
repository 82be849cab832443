package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file creates and deletes the subscriptions of topics. A subscription is named if it is durable or shared.
// Any other subscription is private to one link. A command's check step only reads, and leaves its findings in the
// plan p for the change step, which cannot fail. The mark methods queue an object to be written to disk at the end
// of the log entry.

// keyOf returns the key in subscriptionTable.named under which connection c finds a subscription with the options s.
func keyOf(c *conn, s *command.Subscription) subscriptionKey {
	key := subscriptionKey{principal: c.client.key.principal, name: s.Name, durable: s.Durable}
	if !s.Global {
		key.container = c.identity.container
	}
	return key
}

// effectiveOptions returns the options that a consumer asked for. For an unnamed subscription, only NoLocal has
// any effect, so it drops the rest.
func effectiveOptions(s command.Subscription) command.Subscription {
	if !s.Named() {
		return command.Subscription{NoLocal: s.NoLocal}
	}
	return s
}

// maxSubscriptions limits the number of subscriptions of one topic.
const maxSubscriptions = 100_000

// checkSubscribe decides which subscription a new consumer of a topic reads. It sets p.subscription if a
// matching one exists, p.replace if one with that name has other settings and must be replaced, and neither if
// a new one is needed.
func (sb *subscriptionTable) checkSubscribe(c *command.LinkOpen, p *plan) *command.Refusal {
	options := &c.Subscription
	if p.address != nil && p.address.liveSubs >= maxSubscriptions {
		return refusal(command.CondLimit, "topic %q has %d subscriptions, which is the limit; delete some",
			c.Address, maxSubscriptions)
	}
	if !options.Named() {
		return nil
	}
	if options.Durable && p.address != nil && p.address.owned() {
		return refusal(command.CondNotAllowed, "%s is a temporary topic, so it can't have durable subscriptions",
			p.address.name)
	}
	if options.Name == "" || len(options.Name) > command.MaxSubscriptionName {
		return refusal(command.CondInvalid, "a durable or shared subscription needs a name of 1 to 4,096 bytes, not %d",
			len(options.Name))
	}
	key := keyOf(p.conn, options)
	s := sb.named[key]
	if c.Bridge == nil && (s == nil || s.address != p.address) { // a bridge takes its subscription along to a new user
		if refused := sb.checkNoNamesake(p.address, key); refused != nil {
			return refused
		}
	}
	if s == nil {
		return nil
	}
	if s.address == p.address && s.options == *options && s.filter.same(p.filter) {
		if c.NoTakeOver && !options.Shared && s.attached() > 0 {
			return refuseSecondConsumer(s)
		}
		p.subscription = s
		return nil
	}
	if s.declared {
		return cmp.Or(sb.access.checkUnsubscribe(p.conn, s),
			s.refuseOtherReader(command.CondNotAllowed, c.Address, *options, c.FilterText))
	}
	if s.attached() > 0 {
		return refusal(command.CondLocked,
			"subscription %q is in use with another topic, selector, no-local or sharing: close its consumers first",
			s.fullName())
	}
	// Replacing the subscription would drop its messages. Jakarta Messaging 3.1, section 8.3.4, does not allow
	// that merely because the sharing differs.
	if s.options.Shared != options.Shared {
		return refusal(command.CondNotAllowed, "subscription %q exists, and a shared and an unshared one can't have the "+
			"same name: use another name, or unsubscribe first", s.fullName())
	}
	if c.KeepMessages {
		if refused := s.checkReplaceable(p.address); refused != nil {
			return refused
		}
	}
	p.replace = s
	return sb.access.checkUnsubscribe(p.conn, s)
}

// checkReplaceable returns a refusal if replacing s by a subscription of topic would lose messages. With another topic
// that is so even if none waits, because the readers of s would miss all later ones. topic is nil if it is new.
func (s *subscription) checkReplaceable(topic *address) *command.Refusal {
	if s.address != topic {
		return refusal(command.CondNotAllowed, "the subscription name %q is in use for topic %q: use another name for "+
			"each topic, or delete that subscription first (oncemq sub rm)", s.options.Name, s.address.name)
	}
	if s.depth() > 0 {
		return refusal(command.CondNotAllowed, "subscription %q has another selector or no-local setting, and a change "+
			"would drop its messages: consume them or delete the subscription first (oncemq sub rm)", s.fullName())
	}
	return nil
}

// checkFind finds the durable subscription for a consumer that gives no address, and sets p.subscription and
// p.address. JMS clients attach like this in order to unsubscribe.
func (sb *subscriptionTable) checkFind(c *command.LinkOpen, p *plan) *command.Refusal {
	options := c.Subscription
	options.Durable = true
	s := sb.named[keyOf(p.conn, &options)]
	switch {
	case s == nil:
		return cmp.Or(sb.checkNotBound(keyOf(p.conn, &options), p.conn),
			refusal(command.CondNotFound, "there is no durable subscription %q here", options.Name))
	case s.attached() > 0:
		return refusal(command.CondLocked, "subscription %q is in use: close its consumers first", s.fullName())
	}
	p.subscription, p.address = s, s.address
	return cmp.Or(sb.access.checkUnsubscribe(p.conn, s), s.checkClientMayDelete())
}

// create creates a subscription that receives the messages published from now on.
func (sb *subscriptionTable) create(
	a *address, key subscriptionKey, options command.Subscription, f *filter,
) *subscription {
	s := &subscription{id: command.IndexPosition(sb.entry.index, sb.entry.position), address: a}
	sb.entry.subscriptionIDs[s.id] = true
	s.key = key
	s.options = options
	s.filter = f
	for _, next := range a.nextSeq {
		s.priorities = append(s.priorities, priorityState{cursor: next})
	}
	sb.register(s)
	sb.mark(s)
	sb.markPosition(s)
	sb.park(s)
	sb.applyExpiry(s)
	return s
}

// register registers a new or loaded subscription of a topic.
func (sb *subscriptionTable) register(s *subscription) {
	s.slot = takeSlot(&sb.bySlot, &sb.free, s)
	sb.byID[s.id] = s
	sb.totals.filterBytes += s.filter.cost()
	a := s.address
	a.subs = append(a.subs, s) // stays sorted, because IDs rise
	a.addAwake(s)
	// The subscription has none of the messages that were published before it.
	s.releasedBytes = a.publishedBytes
	if s.options.NoLocal {
		a.noLocal = append(a.noLocal, s)
	}
	if s.options.Durable {
		sb.namesakes.Add(s.namesakeKey(), s)
	}
	if s.unreachable() {
		return
	}
	a.liveSubs++
	sb.order.Add(listedSubscription{s})
	sb.access.accounts.of(s.key.principal).queues++
	if s.options.Named() && !s.ending {
		sb.named[s.key] = s
	}
}

// pass gives a named subscription to a user who has none of its name.
func (sb *subscriptionTable) pass(s *subscription, principal string) {
	delete(sb.named, s.key)
	sb.access.accounts.of(s.key.principal).queues--
	s.key.principal = principal
	sb.access.accounts.of(principal).queues++
	sb.named[s.key] = s
	sb.mark(s)
}

// end frees a subscription's name at once. The subscription itself is deleted with its last link.
func (sb *subscriptionTable) end(s *subscription) {
	if sb.named[s.key] == s {
		delete(sb.named, s.key)
	}
	sb.unpin(s)
	if !s.ending {
		s.ending = true
		sb.mark(s)
	}
	sb.deleteIfUnused(s)
}

// deleteIfUnused deletes a topic's subscription that has no links, unless it is durable and has not been ended,
// or a connection has pinned it. If it still has messages, a job releases them over the following entries and
// then removes it.
func (sb *subscriptionTable) deleteIfUnused(s *subscription) {
	outlivesLinks := s.options.Durable && !s.ending
	if s.isQueue() || s.refs > 0 || s.unreachable() || outlivesLinks || s.pinnedBy != nil {
		return
	}
	sb.unlist(s)
	a := s.address
	a.liveSubs--
	if s.parked() {
		a.parked.Remove(s.filter.key, s)
	}
	sb.access.accounts.of(s.key.principal).queues--
	s.remaining = s.unread() + s.deliveries
	s.deleting, s.lastLink = true, 0
	sb.pauseSubscription(s, false)
	sb.dropDisposal(s)
	sb.dropExpiry(s)
	sb.dropGroups(s)
	sb.entry.steps++
	// Without messages, no job is needed.
	if s.remaining == 0 {
		sb.forget(s)
		return
	}
	sb.forgetWaiting(s)
	// Make the job visit every sequence number used so far.
	for i, next := range a.nextSeq {
		s.priorities[i] = priorityState{cursor: s.priorities[i].cursor, purgeFrom: seqnum.FirstOf(next), purgeTo: next}
	}
	sb.mark(s)
	sb.markPosition(s)
	sb.startCleanup(s)
}

// forget removes a topic's subscription that has no pending messages.
func (sb *subscriptionTable) forget(s *subscription) {
	a := s.address
	same := func(x *subscription) bool { return x == s }
	a.subs = deleteSorted(a.subs, s, (*subscription).Compare)
	if !s.parked() {
		a.removeAwake(s)
	}
	a.noLocal = slices.DeleteFunc(a.noLocal, same)
	sb.cleanups = slices.DeleteFunc(sb.cleanups, same)
	s.gone = true
	sb.bySlot[s.slot] = nil
	sb.free = append(sb.free, s.slot)
	delete(sb.byID, s.id)
	sb.namesakes.Remove(s.namesakeKey(), s)
	delete(sb.entry.subscriptionIDs, s.id)
	sb.totals.filterBytes -= s.filter.cost()
	sb.addresses.considerDeletion(a)
	sb.mark(s)
	sb.markPosition(s)
}

// subscription loads a topic's subscription or its position record.
func (m *loader) subscription(kind byte, k, v *varint.Reader) error {
	id := k.BigEndian64()
	if kind == keys.Position {
		s := m.subscriptions.byID[id]
		if s == nil {
			return missing("the subscription")
		}
		s.position.stored = true
		m.position(s, v)
		return m.restoreParked(s)
	}
	s := &subscription{persistence: persistence{stored: true}, id: id}
	if s.address = m.addresses.byInc[command.Incarnation(v.Uint())]; s.address == nil {
		return missing("the topic")
	}
	var isPinned, hasFilter bool
	o := &s.options
	readBools(v, &s.deleting, &s.ending, &o.Durable, &o.Shared, &o.Global, &o.NoLocal, &isPinned, &hasFilter)
	o.Name = v.Text()
	s.key = subscriptionKey{principal: v.Text(), container: v.Text(), name: s.options.Name, durable: s.options.Durable}
	if isPinned {
		c := m.clients.conns[command.ConnID(v.Uint())]
		if c == nil {
			return missing("the connection")
		}
		s.pin(c, v.Byte()&1 != 0)
	}
	var text string
	if hasFilter {
		text = v.Text()
	}
	if ahead := *v; ahead.Len() > 0 && ahead.Byte() == implicitMark {
		v.Byte()
		s.implicitSince = v.Uint()
		s.declared = s.implicitSince == 0
	}
	var err error
	if s.filter, err = newFilter(v.Rest()); err != nil {
		return stateError(err)
	}
	if s.filter != nil {
		s.filter.text = text
	}
	m.subscriptions.register(s)
	return nil
}

// createdAs returns the key and the options of the subscription that c asks for.
func createdAs(c *command.SubscriptionCreate) (subscriptionKey, command.Subscription) {
	return subscriptionKey{principal: c.User, container: c.Container, name: c.Name, durable: true},
		command.Subscription{Durable: true, Shared: c.Shared, Global: c.Container == "", Name: c.Name}
}

// isDeclarable reports whether a SubscriptionCreate can create a subscription like s.
func (s *subscription) isDeclarable() bool {
	c := command.SubscriptionCreate{Container: s.key.container, Name: s.key.name}
	c.Shared = s.options.Shared || c.Container == ""
	_, options := createdAs(&c)
	return s.options == options && s.disposal == nil && !s.ending && !strings.Contains(c.Name, "|")
}

// checkCreate checks an operator's request for a durable subscription. It sets p.subscription if an
// equal subscription exists, which makes the request a no-op, or an implicit one that can still take the selector.
func (sb *subscriptionTable) checkCreate(c *command.SubscriptionCreate, p *plan) *command.Refusal {
	var err error
	p.filter, err = newFilter(c.Filter)
	p.address = sb.addresses.byName[c.Topic]
	switch a := p.address; {
	case err != nil:
		return refusal(command.CondInvalid, "the selector can't be read: %v", err)
	case a == nil:
		return refusal(command.CondNotFound, "there is no topic %+.300q", c.Topic)
	case !a.topic:
		return refusal(command.CondPrecondition, "%q is a queue, not a topic", c.Topic)
	case a.owned():
		return refusal(command.CondNotAllowed, "%s is a temporary topic, so it can't have durable subscriptions", c.Topic)
	case c.Name == "" || len(c.Name) > command.MaxSubscriptionName || strings.Contains(c.Name, "|"):
		return refusal(command.CondInvalid, "a subscription needs a name of 1 to 4,096 bytes without |")
	case len(c.Container) > command.MaxSubscriptionName || (c.Container == "" && !c.Shared):
		return refusal(command.CondInvalid, "an unshared subscription needs a client ID, which has at most 4,096 bytes")
	case c.User != command.Anonymous && c.User != command.BridgePrincipal && sb.access.users[c.User] == nil:
		return refusal(command.CondNotFound, "there is no user %+.300q", c.User)
	}
	key, options := createdAs(c)
	switch s := sb.named[key]; {
	case s != nil && s.address == p.address && s.options == options && s.filter.same(p.filter):
		p.subscription = s
		return nil
	case s != nil && s.address == p.address && s.options == options && s.takesFilter():
		p.subscription = s
		return sb.totals.checkFilter(p.filter)
	case s != nil:
		return refusal(command.CondPrecondition,
			"subscription %q of topic %q exists with another topic, selector or sharing: use another name, or delete it "+
				"first; the policy auto-create=false keeps an early reader from creating it", s.fullName(), s.address.name)
	case p.address.liveSubs >= maxSubscriptions:
		return refusal(command.CondLimit, "topic %q has %d subscriptions, which is the limit; delete some",
			c.Topic, maxSubscriptions)
	case sb.entry.position > maxIDPosition:
		return refusal(command.CondLimit, "too many commands in one entry; try again")
	}
	return cmp.Or(sb.totals.checkFilter(p.filter), sb.addresses.queuesOverQuota(sb.access.accounts.find(c.User), 1))
}
