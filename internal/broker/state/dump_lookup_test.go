package state

import (
	"fmt"
	"maps"
	"slices"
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
	for _, c := range m.clients.all() {
		creators := map[uint32]int{}
		for _, a := range c.temporary {
			creators[a.temporary.creatorLink]++
		}
		if !maps.Equal(creators, c.creators) {
			return fmt.Errorf("connection %x counts the creators %v, want %v", c.id, c.creators, creators)
		}
		if !slices.Contains(m.clients.connsOf(c.client.key.principal), c) {
			return fmt.Errorf("connection %x isn't among its user's", c.id)
		}
	}
	return nil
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
