package reference

import (
	"maps"
	"slices"
)

// This file models the manual's page "Routes".

type route struct {
	from, to string
	color    int // its selector, or 0
	// origin, if it is set, is the source of the route that must have brought the message.
	origin string
	copies bool
	owner  string // empty for a route of the cluster
}

// routeOwner has the permissions for any route. formerOwner is no user, so its routes are suspended.
const (
	routeOwner  = "owner"
	formerOwner = "former"
)

func (r route) takes(color int, origin string) bool {
	return (r.color == 0 || r.color == color) && (r.origin == "" || r.origin == origin)
}

func (r route) takesAll() bool { return r.color == 0 && r.origin == "" }

// routeSlots is how many routes a history can have at once. A route's name is its slot.
const routeSlots = 4

// arrival is an address that a sent message ends up in.
type arrival struct {
	address string
	origin  string // the source of the last route
	moved   bool   // routes have brought it there, and none of them copies
}

// routesFrom returns one owner's routes of one kind from an address.
func (m *model) routesFrom(from, owner string, copies bool) (all []route) {
	for _, slot := range slices.Sorted(maps.Keys(m.routes)) {
		if r := m.routes[slot]; r.from == from && r.owner == owner && r.copies == copies {
			all = append(all, r)
		}
	}
	return all
}

// arrivals returns where a message of a color ends up if it is sent to an address.
func (m *model) arrivals(address string, color int) []arrival {
	return m.arrivalsFrom("", address, color)
}

func (m *model) arrivalsFrom(origin, address string, color int) (all []arrival) {
	offer := func(owner string, copies bool) (taken bool) {
		for _, r := range m.routesFrom(address, owner, copies) {
			if !r.takes(color, origin) {
				continue
			}
			taken = true
			for _, at := range m.arrivalsFrom(address, r.to, color) {
				at.moved = !copies && (at.moved || at.address == r.to)
				all = append(all, at)
			}
		}
		return taken
	}
	for _, owner := range []string{"", routeOwner} {
		if offer(owner, false) {
			return all
		}
		offer(owner, true)
	}
	return append([]arrival{{address: address, origin: origin}}, all...)
}

func (m *model) arrivalsOf(s send) []arrival {
	if s.unrouted {
		return []arrival{{address: s.to}}
	}
	return m.arrivals(s.to, s.color)
}

// receivers returns the addresses that store a send, once for each copy.
func (m *model) receivers(s send) (all []string) {
	for _, at := range m.arrivalsOf(s) {
		all = append(all, m.destinations(at.address)...)
	}
	return all
}

// losingTopic returns a topic that could lose a send because of a suspended route, or "".
func (m *model) losingTopic(s send) string {
	if s.unrouted {
		return ""
	}
	kept := slices.ContainsFunc(m.receivers(s), func(to string) bool {
		return !isTopic(to) || slices.ContainsFunc(m.queuesOf(to), func(q *queue) bool { return q.color == 0 })
	})
	for _, at := range slices.Backward(m.arrivals(s.to, s.color)) {
		for _, r := range m.routes {
			missed := r.owner == formerOwner && r.from == at.address && r.takes(s.color, at.origin)
			if missed && isTopic(r.from) && (!r.copies || !kept) {
				return r.from
			}
		}
	}
	return ""
}

// keepIfLosing makes a dead letter of a prepared send that would be refused now.
func (m *model) keepIfLosing(s send) {
	topic := m.losingTopic(s)
	if topic == "" {
		return
	}
	m.note("route: a prepared send is stranded")
	m.dead++
	e := &entry{message: s.message, reason: "address-changed", left: []string{topic}}
	if s.delay != 0 {
		e.due = m.now + s.delay
	}
	m.enter(m.ensure("DLQ."+topic, false), e)
}

// sureArrivals returns the addresses in which every message ends up, for all that is known without its selectors.
func (m *model) sureArrivals(address string) (all []string) {
	for _, owner := range []string{"", routeOwner} {
		for _, copies := range []bool{false, true} {
			routes := m.routesFrom(address, owner, copies)
			for _, r := range routes {
				if r.takesAll() {
					all = append(all, m.sureArrivals(r.to)...)
				}
			}
			if !copies && len(routes) > 0 {
				return all
			}
		}
	}
	return append(all, address)
}

// holders returns the addresses that hold all senders of an address when they are full.
func (m *model) holders(address string) []string {
	moves := slices.Concat(m.routesFrom(address, "", false), m.routesFrom(address, routeOwner, false))
	if slices.ContainsFunc(moves, route.takesAll) {
		return m.sureArrivals(address)
	}
	return append(m.sureArrivals(address), address)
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
