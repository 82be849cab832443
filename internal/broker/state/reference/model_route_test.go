package reference

import (
	"maps"
	"slices"
)

// This file models the manual's page "Routes".

type route struct {
	from, to string
	color    int // its selector, or 0
	copies   bool
}

// routeSlots is how many routes a history can have at once. A route's name is its slot.
const routeSlots = 4

// arrival is an address that a sent message ends up in.
type arrival struct {
	address string
	moved   bool // routes have brought it there, and none of them copies
}

func (m *model) matchingRoutes(from string, color int, copies bool) (matching []route) {
	for _, slot := range slices.Sorted(maps.Keys(m.routes)) {
		if r := m.routes[slot]; r.from == from && r.copies == copies && (r.color == 0 || r.color == color) {
			matching = append(matching, r)
		}
	}
	return matching
}

// arrivals returns where a message of a color ends up if it is sent to an address.
func (m *model) arrivals(address string, color int) (all []arrival) {
	for _, r := range m.matchingRoutes(address, color, false) {
		for _, at := range m.arrivals(r.to, color) {
			all = append(all, arrival{at.address, at.moved || at.address == r.to})
		}
	}
	if len(all) > 0 {
		return all
	}
	all = []arrival{{address: address}}
	for _, r := range m.matchingRoutes(address, color, true) {
		for _, at := range m.arrivals(r.to, color) {
			all = append(all, arrival{address: at.address})
		}
	}
	return all
}

// receivers returns the addresses that store a send, once for each copy.
func (m *model) receivers(s send) (all []string) {
	for _, at := range m.arrivals(s.to, s.color) {
		all = append(all, m.destinations(at.address)...)
	}
	return all
}

// possibleArrivals returns the addresses in which a message could end up, for all that is known without its selectors.
func (m *model) possibleArrivals(address string) (all []string) {
	mayStay := len(m.matchingRoutes(address, 0, false)) == 0
	if mayStay {
		all = []string{address}
	}
	for _, r := range m.routes {
		if r.from == address && (mayStay || !r.copies) {
			all = append(all, m.possibleArrivals(r.to)...)
		}
	}
	return all
}

func (m *model) usedByRoute(address string) bool {
	for _, r := range m.routes {
		if r.from == address || r.to == address {
			return true
		}
	}
	return false
}

func (m *model) leadsTo(from, to string, ignoredSlot int) bool {
	for slot, r := range m.routes {
		if slot != ignoredSlot && r.from == from && m.leadsTo(r.to, to, ignoredSlot) {
			return true
		}
	}
	return from == to
}

func (m *model) setRoute(o *op) string {
	r := o.route
	if m.addresses[r.from] == nil || m.addresses[r.to] == nil || isDLQ(r.from) {
		return refused
	}
	if m.leadsTo(r.to, r.from, o.n) {
		m.note("route: a cycle is refused")
		return refused
	}
	m.routes[o.n] = r
	return done
}

func (m *model) removeRoute(o *op) string {
	if _, exists := m.routes[o.n]; !exists {
		return refused
	}
	delete(m.routes, o.n)
	return done
}
