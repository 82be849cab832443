package state

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// verifyLookups compares the lists that spare an operation a search with the result of that search.
func (m *Machine) verifyLookups() error {
	var names []string
	for a := range m.addresses.order.all.From(0) {
		names = append(names, a.name)
	}
	order := &m.addresses.order
	if !slices.Equal(names, sortedKeys(m.addresses.byName)) || order.queues.Len()+order.topics.Len() != len(names) {
		return fmt.Errorf("the addresses in order are %q", names)
	}
	for _, name := range names {
		if err := m.verifyLookupsOf(m.addresses.byName[name]); err != nil {
			return fmt.Errorf("%q: %w", name, err)
		}
	}
	for at, a := range m.addresses.throttled {
		if !a.throttled || int(a.throttledAt) != at || !m.addresses.shouldThrottle(a, 4) {
			return fmt.Errorf("%q is throttled, although it has room", a.name)
		}
	}
	for _, id := range sortedKeys(m.clients.conns) {
		if err := m.verifyLookupsOfConn(m.clients.conns[id]); err != nil {
			return fmt.Errorf("connection %x: %w", id, err)
		}
	}
	return cmp.Or(
		verifyOrder("links", &m.links.live, m.links.byID, func(l *link) bool { return !l.ended && l.returnRule == 0 }),
		verifyOrder("bridges", &m.bridges.order, m.bridges.byName, nil),
		verifyOrder("roles", &m.access.roleOrder, m.access.roles, nil),
		verifyOrder("users", &m.access.userOrder, m.access.users, nil),
		verifyOrder("windows", &m.duplicates.order, m.duplicates.byName, nil),
		m.verifyListedSubscriptions(),
		m.verifyWaitingBranches(),
	)
}

// verifyOrder checks that an ordered set has the values of a map, or only those that are listed if that is not nil.
func verifyOrder[K comparable, T interface {
	comparable
	compact.Ordered[T]
}](what string, order *compact.Sorted[T], all map[K]T, listed func(T) bool) error {
	want := slices.DeleteFunc(slices.Collect(maps.Values(all)), func(x T) bool { return listed != nil && !listed(x) })
	if !slices.Equal(slices.Collect(order.From(0)), sortedOnce(want)) {
		return fmt.Errorf("%d %s are in order, want %d", order.Len(), what, len(want))
	}
	return nil
}

func (m *Machine) verifyListedSubscriptions() error {
	all := map[uint64]listedSubscription{}
	for id, s := range m.subscriptions.byID {
		all[id] = listedSubscription{s}
	}
	return verifyOrder("subscriptions", &m.subscriptions.order, all,
		func(x listedSubscription) bool { return !x.s.unreachable() })
}

func (m *Machine) verifyWaitingBranches() error {
	all := map[*branch]*branch{}
	for _, user := range m.branches.byUser {
		for _, b := range user.waiting {
			all[b] = b
		}
	}
	return verifyOrder("branches", &m.branches.waiting, all, nil)
}

func (m *Machine) verifyLookupsOfConn(c *conn) error {
	created := map[uint32][]*address{}
	for _, a := range c.temporary {
		if link := a.temporary.creatorLink; link != 0 {
			created[link] = append(created[link], a)
		}
	}
	if !maps.EqualFunc(created, c.created, slices.Equal) {
		return fmt.Errorf("its links have created %v, want %v", c.created, created)
	}
	if !slices.Contains(m.clients.connsOf(c.client.key.principal), c) ||
		!slices.Contains(m.clients.byNode.AppendTo(nil, c.node), c) {
		return errors.New("it isn't among its user's, or its node's")
	}
	for _, s := range c.sessions {
		links := slices.DeleteFunc(sortedKeys(c.links), func(n uint32) bool { return c.links[n].session != s })
		if !slices.Equal(s.attached, links) {
			return fmt.Errorf("session %s has the links %v, want %v", s.id, s.attached, links)
		}
		var senders []*sender
		for _, n := range sortedKeys(c.senders) {
			if x := c.senders[n]; x.stream != nil && x.stream.session == s {
				senders = append(senders, x)
			}
		}
		if got := s.numberedSenders(); !slices.Equal(got, senders) {
			return fmt.Errorf("session %s has %d senders, want %d", s.id, len(got), len(senders))
		}
	}
	return nil
}

// sameEffects reports whether a machine that was loaded from disk has the effects of one that was not. It may tell more
// connections of a deletion or a new window, because it does not know their senders.
func sameEffects(want, loaded []command.Effect) bool {
	for _, e := range loaded {
		switch {
		case len(want) > 0 && reflect.DeepEqual(e, want[0]):
			want = want[1:]
		case e.Kind != command.EffectAddressDeleted && e.Kind != command.EffectPolicies:
			return false
		}
	}
	return len(want) == 0
}

func (m *Machine) verifyLookupsOf(a *address) error {
	applying := slices.DeleteFunc(slices.Clone(m.policies.list), func(p *policy) bool {
		return !m.policies.applies(p, a.name)
	})
	if got := m.policies.applying(a.name); !slices.Equal(got, applying) {
		return fmt.Errorf("the index has %d policies, want %d in their order", len(got), len(applying))
	}
	alert := slices.DeleteFunc(slices.Clone(a.subs), func(s *subscription) bool {
		return s.parked() || s.filter == nil && s.refs == 0
	})
	if got := slices.Collect(a.alert.From(0)); !slices.Equal(got, alert) {
		return fmt.Errorf("%d subscriptions are alert, want %d", len(got), len(alert))
	}
	return nil
}
