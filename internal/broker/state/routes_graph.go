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

// index puts the list of routes and their owners' permissions into effect. Prepared transactions reserve capacity by
// its result, so only branchTable.reroute may call it.
func (rt *routeTable) index() {
	rt.sources = map[string]*routeSource{}
	rt.ends = map[string]*route{}
	rt.owners = map[string]bool{}
	rt.bytes = 0
	for _, r := range rt.list {
		rt.owners[r.Owner] = true
		rt.ends[r.From] = r
		rt.ends[r.To] = r
		rt.bytes += routeCost + selectorByteCost*uint64(len(r.Selector))
		r.Suspended = !rt.permitted(&r.Route)
		if r.Suspended {
			continue
		}
		s := rt.sources[r.From]
		if s == nil {
			s = &routeSource{}
			rt.sources[r.From] = s
		}
		if r.Copy {
			s.copies = append(s.copies, r)
		} else {
			s.moves = append(s.moves, r)
		}
	}
	for _, r := range rt.list {
		rt.fillReach(r.From)
	}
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

// definitions returns all routes but the one with the name except.
func (rt *routeTable) definitions(except string) (all []command.Route) {
	for _, r := range rt.list {
		if r.Name != except {
			all = append(all, r.Route)
		}
	}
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
