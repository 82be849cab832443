package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A queue can be named by its address and itself, address::queue: a topic's subscription by its own name, and an
// address that is a queue by its name twice. So a subscription is read by who isn't its subscriber. Nothing is made by
// it.

// separator stands between the two, and in no address.
const separator = "::"

// maxDots bounds the places where a container-id may end in a subscription's name [4.2].
const maxDots = 64

// qualified is the subscription of topic a that is meant by its name on connection c: one of the connection's own
// container, or else a global one, or else, named container.subscription, one of another container. They are the same
// user's: those of others are as if they weren't there. Of a queue it is the queue's.
func (ad *addressTable) qualified(a *address, want *command.Subscription, c *conn) (*subscription, *command.Refusal) {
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
		if found = ad.fitting(nil, a, want, key); len(found) == 0 {
			key.container = ""
			found = ad.fitting(nil, a, want, key)
		}
		if len(found) == 0 {
			found = ad.ofContainers(a, want, key)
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

// identified is the subscription of topic a with that ID, if it is one of the named ones of the connection's user.
func (ad *addressTable) identified(a *address, id uint64, c *conn) (*subscription, *command.Refusal) {
	s := ad.subscriptionByID[id]
	if s == nil || c == nil || s.address != a || ad.named[s.key] != s || s.key.principal != c.client.key.principal {
		return nil, refusal(command.CondNotFound, "the subscription of %q no longer exists", a.name)
	}
	return s, nil
}

// existing is the subscription that a reader means: by its name if that is given, or else by its ID.
func (ad *addressTable) existing(
	a *address, want *command.Subscription, id uint64, c *conn,
) (*subscription, *command.Refusal) {
	if want.Name == "" && id != 0 {
		return ad.identified(a, id, c)
	}
	return ad.qualified(a, want, c)
}

func alreadyRead(s *subscription) *command.Refusal {
	return refusal(command.CondLocked, "subscription %q isn't shared and already has a consumer: close that first",
		s.fullName())
}

// ofContainers are those that fit where the name begins with a container-id, wherever that ends.
func (ad *addressTable) ofContainers(
	a *address, want *command.Subscription, key subscriptionKey,
) (found []*subscription) {
	for at, dots := 0, 0; dots < maxDots; dots++ {
		n := strings.IndexByte(want.Name[at:], '.')
		if n < 0 {
			break
		}
		at += n + 1
		key.container, key.name = want.Name[:at-1], want.Name[at:]
		found = ad.fitting(found, a, want, key)
	}
	return found
}

// fitting appends those of an identity, durable or not, that a has and that are as they are wanted.
func (ad *addressTable) fitting(
	found []*subscription, a *address, want *command.Subscription, key subscriptionKey,
) []*subscription {
	for _, key.durable = range []bool{true, false} {
		s := ad.named[key]
		if s == nil || s.address != a || want.Durable && !s.is.Durable || want.Shared && !s.is.Shared ||
			want.Global && !s.is.Global {
			continue
		}
		found = append(found, s)
	}
	return found
}

// checkQualified finds the subscription that a consumer names so, and whether it may read it beside those that do.
func (ad *addressTable) checkQualified(c *command.LinkOpen, p *plan) *command.Refusal {
	if p.address == nil {
		if c.Routing != command.Multicast && c.Subscription.Name == c.Address {
			return nil // the queue will be made
		}
		return refusal(command.CondNotFound, "there is no topic %+.300q", c.Address)
	}
	s, no := ad.existing(p.address, &c.Subscription, c.SubscriptionID, p.conn)
	switch {
	case no != nil:
		return no
	case s.slot == 0:
		return nil
	case len(c.Filter) > 0 && (c.SubscriptionID == 0 || !s.filter.same(p.filter)) && !ad.cluster.since(command.Level4):
		return refusal(command.CondNotImplemented, "reading %q with a selector other than the subscription's own needs "+
			"feature level 4: upgrade every node, then run oncemq cluster finalize", s.fullName())
	case !s.is.Shared && slices.ContainsFunc(s.links, func(l *link) bool {
		return !(l.shares && ad.shares(c)) && (l.session == nil || l.session != p.session || l.name != c.Name)
	}):
		return alreadyRead(s)
	}
	p.subscription = s
	return nil
}

// shares reports whether a new link admits others of its kind to an unshared subscription. Only the core protocol names
// subscriptions by ID. Its JMS clients enforce the limit of one consumer themselves, and its resource adapter and core
// API read such a subscription with many.
func (ad *addressTable) shares(c *command.LinkOpen) bool {
	return c.Subscription.Existing && c.Subscription.Name == "" && c.SubscriptionID != 0 &&
		ad.cluster.since(command.Level4)
}

// ownFilter returns the selector that a new link applies besides that of its subscription s, or nil.
func (ad *addressTable) ownFilter(c *command.LinkOpen, s *subscription, wanted *filter) *filter {
	if !c.Subscription.Existing || !ad.cluster.since(command.Level4) || s.filter.same(wanted) {
		return nil
	}
	return wanted
}
