package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// routeSource holds the active routes of one address, each list sorted by name.
type routeSource struct {
	moves, copies []*route
	// reach names the addresses in which a message that is sent here can arrive, sorted.
	reach []string
}

// index puts the routes from some addresses into effect, with their owners' permissions. Prepared transactions reserve
// capacity by its result, so only branchTable.reroute may call it.
func (rt *routeTable) index(changed []string) {
	stale := rt.upstream(changed)
	for _, name := range stale {
		rt.indexSource(name)
	}
	for _, name := range stale {
		rt.fillReach(name)
	}
}

// indexSource lists the active routes of one address, and leaves its reach empty.
func (rt *routeTable) indexSource(name string) {
	s := &routeSource{}
	delete(rt.sources, name)
	for r := range rt.from.Of(name).From(0) {
		r.Suspended = !rt.permitted(&r.Route)
		if r.Suspended {
			continue
		}
		rt.sources[name] = s
		if r.Copy {
			s.copies = append(s.copies, r)
		} else {
			s.moves = append(s.moves, r)
		}
	}
}

// closure returns names, followed by all others to which next leads from them in any number of steps, each once.
func closure(names []string, next func(name string) []string) (all []string) {
	seen := make(map[string]bool)
	add := func(names []string) {
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				all = append(all, name)
			}
		}
	}
	add(names)
	for i := 0; i < len(all); i++ {
		add(next(all[i]))
	}
	return all
}

// upstream returns names, and the addresses from which routes lead to them.
func (rt *routeTable) upstream(names []string) []string {
	return closure(names, func(name string) (sources []string) {
		for r := range rt.to.Of(name).From(0) {
			sources = append(sources, r.From)
		}
		return sources
	})
}

// reachOf returns the addresses in which a message can arrive that is sent to one of names. It may repeat them.
func (rt *routeTable) reachOf(names []string) (reach []string) {
	for _, name := range names {
		reach = append(reach, rt.fillReach(name)...)
	}
	return reach
}

func (rt *routeTable) fillReach(name string) []string {
	s := rt.sources[name]
	if s == nil {
		return []string{name}
	}
	if s.reach != nil {
		return s.reach
	}
	var reach []string
	possible := s.moves
	if !slices.ContainsFunc(s.moves, func(r *route) bool { return r.filter == nil }) {
		reach = []string{name}
		possible = slices.Concat(s.moves, s.copies)
	}
	for _, r := range possible {
		reach = append(reach, rt.fillReach(r.To)...)
	}
	slices.Sort(reach)
	s.reach = slices.Compact(reach)
	return s.reach
}

// definitions returns all routes.
func (rt *routeTable) definitions() (all []command.Route) {
	for _, r := range rt.list {
		all = append(all, r.Route)
	}
	return all
}

// around returns want, and the other routes on all paths from the addresses that lead to it.
func (rt *routeTable) around(want command.Route) []command.Route {
	all := []command.Route{want}
	closure(append(rt.upstream([]string{want.From}), want.To), func(name string) (targets []string) {
		for r := range rt.from.Of(name).From(0) {
			if r.Name != want.Name {
				all = append(all, r.Route)
				targets = append(targets, r.To)
			}
		}
		return targets
	})
	return all
}

// ExceedsFanOut reports whether the paths from some address have more than maxFanOut routes, as those of a cycle do. A
// route counts once for each way to reach it.
func ExceedsFanOut(all []command.Route) bool {
	targets := map[string][]string{}
	for _, r := range all {
		targets[r.From] = append(targets[r.From], r.To)
	}
	for _, r := range all {
		passed := slices.Clone(targets[r.From])
		for i := 0; i < len(passed); i++ {
			passed = append(passed, targets[passed[i]]...)
			if len(passed) > maxFanOut {
				return true
			}
		}
	}
	return false
}

// sent is a message as a user has sent it.
type sent struct {
	message []byte
	user    string
}

// routeArrival is the end of one path of a message.
type routeArrival struct {
	address string
	via     *route // the last route of the path; nil in the address to which the message was sent
	copied  bool   // some route of the path copies
}

// routing is the way of one message through the routes.
type routing struct {
	sent
	fields   *selector.Message // nil until a selector needs it
	arrivals []routeArrival
	taken    []*route
	examined int // number of routes
}

// follow computes the way of a message that is sent to an address. It changes nothing.
func (rt *routeTable) follow(address string, s sent) routing {
	way := routing{sent: s}
	rt.enter(&way, routeArrival{address: address})
	return way
}

// enter gives the message to every matching route that moves. Only if there is none does it stay, and get copied.
func (rt *routeTable) enter(way *routing, at routeArrival) {
	s := rt.sources[at.address]
	if s != nil && rt.offer(way, s.moves, at.copied) && !mutant.On(mutant.RouteLeavesMoved) {
		return
	}
	way.arrivals = append(way.arrivals, at)
	if s != nil {
		rt.offer(way, s.copies, true)
	}
}

func (rt *routeTable) offer(way *routing, routes []*route, copied bool) (taken bool) {
	way.examined += len(routes)
	for _, r := range routes {
		if way.matches(r) {
			taken = true
			way.taken = append(way.taken, r)
			rt.enter(way, routeArrival{address: r.To, via: r, copied: copied})
		}
	}
	return taken
}

// matches applies a route's selector. That sees the true sender, so nobody can evade a route by claiming another name.
func (way *routing) matches(r *route) bool {
	if r.filter == nil {
		return true
	}
	if way.fields == nil {
		claimed := msgcodec.SplitHead(way.message)
		head := msgcodec.SplitHead(claimed.WithSender(way.user))
		way.fields = &selector.Message{
			Header: head.Header, MessageAnnotations: head.MessageAnnotations,
			Properties: head.Properties, ApplicationProperties: head.ApplicationProperties,
		}
	}
	return r.filter.selector.Match(way.fields)
}

// allEnds returns the names of the sources and targets of all routes, sorted.
func (rt *routeTable) allEnds() []string {
	var names []string
	for _, r := range rt.list {
		names = append(names, r.From, r.To)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
