package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file finds what a consumer or browser reads if it gives a qualified name (addresses_qualified.go) or an ID, or
// if a bound queue takes the place of its subscription (addresses_bound.go).
//
// A subscription belongs to a user and to a container ID, which is AMQP's name for a client ID. A global
// subscription has no container ID. An unshared subscription normally has one consumer at a time.

// maxDots limits how many dots in a name are tried as the end of a container ID, which bounds the work of a
// lookup.
const maxDots = 64

// findByName resolves the second half of a qualified name for connection c. It looks for a subscription of the
// connection's own container, then for a global one, and then for a subscription of another container, written
// as container.subscription. Only subscriptions of c's user are found, and none if c is nil. If a is a queue,
// the result is its only subscription.
func (sb *subscriptionTable) findByName(
	a *address, want *command.Subscription, c *conn,
) (*subscription, *command.Refusal) {
	if !a.topic {
		if want.Name != a.name {
			return nil, refusal(command.CondNotFound,
				"%q is a queue, so the name after :: must be the same: there is no %+.300q", a.name, want.Name)
		}
		return a.queue, nil
	}
	var found []*subscription
	if c != nil {
		key := subscriptionKey{principal: c.client.key.principal, container: c.identity.container, name: want.Name}
		if found = sb.appendMatches(nil, a, want, key); len(found) == 0 {
			key.container = ""
			found = sb.appendMatches(nil, a, want, key)
		}
		if len(found) == 0 {
			found = sb.findInContainers(a, want, key)
		}
	}
	switch len(found) {
	case 0:
		return nil, refusal(command.CondNotFound, "topic %q has no subscription %+.300q for this client ID, "+
			"and no global one; name one of your other client IDs' as container.subscription", a.name, want.Name)
	case 1:
		return found[0], nil
	}
	return nil, refusal(command.CondNotAllowed, "topic %q has %d subscriptions that match %+.300q: "+
		"specify in the source whether it is durable, shared or global", a.name, len(found), want.Name)
}

// queueUnder is otherQueue for a consumer or browser, for which a subscription of that name comes first. The gateway
// has checked the permission on a, and c also needs it on the queue.
func (sb *subscriptionTable) queueUnder(
	a *address, want *command.Subscription, c *conn, right command.Permission,
) *address {
	q := sb.addresses.otherQueue(a, want.Name)
	if q == nil || c == nil {
		return nil
	}
	if _, refused := sb.findByName(a, want, c); refused == nil || refused.Condition != command.CondNotFound {
		return nil
	}
	if c.client.key.principal != command.Anonymous && !sb.access.permitOf(c).Allows(right, q.name) {
		return nil
	}
	return q
}

// findByID returns the subscription of topic a with that ID, if it has a name and belongs to c's user.
func (sb *subscriptionTable) findByID(a *address, id uint64, c *conn) (*subscription, *command.Refusal) {
	s := sb.byID[id]
	if s == nil || c == nil || s.address != a || sb.named[s.key] != s || s.key.principal != c.client.key.principal {
		return nil, refusal(command.CondNotFound, "the subscription of %q no longer exists", a.name)
	}
	return s, nil
}

// findExisting returns the subscription that a consumer or browser refers to: by name if it gives one, and
// otherwise by ID.
func (sb *subscriptionTable) findExisting(
	a *address, want *command.Subscription, id uint64, c *conn,
) (*subscription, *command.Refusal) {
	if want.Name == "" && id != 0 {
		return sb.findByID(a, id, c)
	}
	return sb.findByName(a, want, c)
}

func refuseSecondConsumer(s *subscription) *command.Refusal {
	return refusal(command.CondLocked, "subscription %q isn't shared and already has a consumer: close that first",
		s.fullName())
}

// findInContainers reads want.Name as container.subscription and returns the subscriptions that match. It tries
// each dot, because container IDs may contain dots too.
func (sb *subscriptionTable) findInContainers(
	a *address, want *command.Subscription, key subscriptionKey,
) (found []*subscription) {
	for at, dots := 0, 0; dots < maxDots; dots++ {
		n := strings.IndexByte(want.Name[at:], '.')
		if n < 0 {
			break
		}
		at += n + 1
		key.container, key.name = want.Name[:at-1], want.Name[at:]
		found = sb.appendMatches(found, a, want, key)
	}
	return found
}

// appendMatches appends the durable and the non-durable subscription with that key, if they belong to a and
// have the wanted options.
func (sb *subscriptionTable) appendMatches(
	found []*subscription, a *address, want *command.Subscription, key subscriptionKey,
) []*subscription {
	for _, key.durable = range []bool{true, false} {
		s := sb.named[key]
		if s == nil || s.address != a {
			continue
		}
		has := &s.options
		lacksOption := (want.Durable && !has.Durable) || (want.Shared && !has.Shared) || (want.Global && !has.Global)
		if !lacksOption {
			found = append(found, s)
		}
	}
	return found
}

// checkQualified finds the existing subscription that a consumer refers to, and checks that the consumer may
// read it alongside the current ones. For a topic, it sets p.subscription.
func (sb *subscriptionTable) checkQualified(c *command.LinkOpen, p *plan) *command.Refusal {
	if p.address == nil {
		if c.Routing != command.Multicast && c.Subscription.Name == c.Address {
			return nil // the queue will be created
		}
		return refusal(command.CondNotFound, "there is no topic %+.300q", c.Address)
	}
	if q := sb.queueUnder(p.address, &c.Subscription, p.conn, command.PermConsume); q != nil {
		p.address = q
		return nil
	}
	s, refused := sb.findExisting(p.address, &c.Subscription, c.SubscriptionID, p.conn)
	switch {
	case refused != nil:
		return refused
	case s.isQueue():
		return nil
	case len(c.Filter) > 0 && (c.SubscriptionID == 0 || !s.filter.same(p.filter)) &&
		!sb.cluster.has(command.ConsumerSelectors):
		return refusal(command.CondNotImplemented, "reading %q with a selector other than the subscription's own needs "+
			"feature level 4: upgrade every node, then run oncemq cluster finalize", s.fullName())
	// An unshared subscription allows no other link, unless both links share it or the new link replaces the old
	// one.
	case !s.options.Shared && slices.ContainsFunc(s.links, func(l *link) bool {
		return !(l.shares && sb.shares(c)) && (l.session == nil || l.session != p.session || l.name != c.Name)
	}):
		return refuseSecondConsumer(s)
	}
	p.subscription = s
	return nil
}

// shares reports whether a new link lets other such links read the same unshared subscription. That applies to
// links that refer to their subscription by ID, which only Artemis's core protocol does. Its JMS clients
// enforce the limit of one consumer themselves, while its resource adapter and core API attach several
// consumers on purpose.
func (sb *subscriptionTable) shares(c *command.LinkOpen) bool {
	return c.Subscription.Existing && c.Subscription.Name == "" && c.SubscriptionID != 0 &&
		sb.cluster.has(command.SharingByID)
}

// ownFilter returns the selector that a new link applies in addition to that of its subscription s, or nil.
func (sb *subscriptionTable) ownFilter(c *command.LinkOpen, s *subscription, wanted *filter) *filter {
	if !c.Subscription.Existing || !sb.cluster.has(command.ConsumerSelectors) || s.filter.same(wanted) {
		return nil
	}
	return wanted
}

// followBinding makes p.address the bound queue that a new consumer reads, if there is one. A bridge and a qualified
// name always read what they name.
func (sb *subscriptionTable) followBinding(c *command.LinkOpen, p *plan) (refused *command.Refusal) {
	if p.address == nil || c.Bridge != nil || c.Subscription.Existing {
		return nil
	}
	if !p.address.topic {
		p.address, refused = sb.addresses.boundQueue(p.address, p.conn, command.PermConsume)
		return refused
	}
	q, refused := sb.subscriberQueue(p.address, keyOf(p.conn, &c.Subscription), p.filter, c.Subscription.NoLocal, p.conn)
	if q != nil {
		p.address, p.filter = q, nil // the route has applied the selector
	}
	return refused
}

// subscriberQueue returns the bound queue that takes the place of a durable subscription of topic, or nil. A
// subscription that exists comes first. wanted is the subscriber's selector.
func (sb *subscriptionTable) subscriberQueue(
	topic *address, key subscriptionKey, wanted *filter, noLocal bool, c *conn,
) (*address, *command.Refusal) {
	if topic == nil || !key.durable || sb.named[key] != nil {
		return nil, nil
	}
	for r := range sb.routes.from.Of(topic.name).From(0) {
		q := sb.addresses.byName[r.To]
		if !slices.Contains(key.queueNames(), q.name) || !sb.addresses.isQueueOf(q, topic) {
			continue
		}
		if noLocal || (wanted != nil && !wanted.same(r.filter)) {
			return nil, refusal(command.CondNotAllowed, "the queue %+q holds this subscription's messages, so the "+
				"subscriber can have only the selector of route %s, and cannot be no-local", q.name, r.Name)
		}
		return q, sb.addresses.checkBoundReader(q, topic, c, command.PermConsume)
	}
	return nil, nil
}

var dotEscaper = strings.NewReplacer(`\`, `\\`, `.`, `\.`)

// queueNames returns the names that Artemis gives to a durable subscription's queue, which depend on the protocol.
func (k subscriptionKey) queueNames() []string {
	if k.container == "" {
		return []string{k.name, dotEscaper.Replace(k.name), k.name + ":global"}
	}
	return []string{k.container + "." + k.name, dotEscaper.Replace(k.container) + "." + dotEscaper.Replace(k.name)}
}

// checkNotBound refuses to unsubscribe if a bound queue that c may read takes the place of the subscription. Programs
// take "not found" for success, although the queue would go on collecting messages.
func (sb *subscriptionTable) checkNotBound(key subscriptionKey, c *conn) *command.Refusal {
	for _, name := range key.queueNames() {
		q := sb.addresses.byName[name]
		if q == nil {
			continue
		}
		topic := sb.addresses.boundTo(q)
		if read, refused := sb.subscriberQueue(topic, key, nil, false, c); read == q && refused == nil && topic.topic {
			return command.RefuseUnsubscribe(name)
		}
	}
	return nil
}
