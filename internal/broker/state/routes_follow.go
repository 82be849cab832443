package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// sent is a message as a user has sent it.
type sent struct {
	message []byte
	user    string
	// unrouted is set if it passes no route. only, if not nil, is then the one subscription that gets it.
	unrouted bool
	only     *subscription
	commit   uint64 // see incoming.sentBy
	part     uint32
}

// routeArrival is the end of one path of a message.
type routeArrival struct {
	address string
	via     *route // the last route of the path; nil in the address to which the message was sent
	// owned is the last route of the path that a user owns, or nil. From there on, that user counts as the sender.
	owned  *route
	copied bool // some route of the path copies
}

// routing is the way of one message through the routes.
type routing struct {
	sent
	fields   *selector.Message // nil until a selector needs it
	fieldsBy string            // the sender in fields
	arrivals []routeArrival
	taken    []*route
	missed   []*route // the suspended routes that would have taken the message from an address in which it has stayed
	examined int      // number of routes
}

// follow computes the way of a message that is sent to an address. It changes nothing.
func (rt *routeTable) follow(address string, s sent) routing {
	if s.unrouted {
		return routing{sent: s, arrivals: []routeArrival{{address: address}}}
	}
	way := routing{sent: s}
	rt.enter(&way, routeArrival{address: address})
	return way
}

// enter gives the message to every matching route of a rank that moves. Only if there is none is it copied, and goes on
// to the next rank. After the last one, it stays.
func (rt *routeTable) enter(way *routing, at routeArrival) {
	s := rt.sources[at.address]
	if s == nil {
		way.arrivals = append(way.arrivals, at)
		return
	}
	beforeCopies := len(way.arrivals)
	for _, rank := range s.ranks {
		if rt.offer(way, rank.moves, at) {
			return
		}
		rt.offer(way, rank.copies, at)
	}
	way.arrivals = slices.Insert(way.arrivals, beforeCopies, at)
	way.examined += len(s.suspended)
	for _, r := range s.suspended {
		if rt.matches(way, r, at) {
			way.missed = append(way.missed, r)
		}
	}
}

func (rt *routeTable) offer(way *routing, routes []*route, at routeArrival) (taken bool) {
	way.examined += len(routes)
	for _, r := range routes {
		if !rt.matches(way, r, at) {
			continue
		}
		taken = true
		way.taken = append(way.taken, r)
		next := routeArrival{address: r.To, via: r, owned: at.owned, copied: at.copied || r.Copy}
		if r.Owner != "" && rt.cluster.has(command.RouteOwnerIsSender) {
			next.owned = r
		}
		rt.enter(way, next)
	}
	return taken
}

// matches applies a route's selector to the message as it has come to the route's source. The selector sees the true
// sender, so nobody can evade a route by claiming another name.
func (rt *routeTable) matches(way *routing, r *route, at routeArrival) bool {
	if r.filter == nil {
		return true
	}
	sender := way.user
	if at.owned != nil {
		sender = at.owned.Owner
	}
	if way.fields == nil || way.fieldsBy != sender {
		claimed := msgcodec.SplitHead(way.message)
		head := msgcodec.SplitHead(claimed.WithSender(sender))
		way.fieldsBy = sender
		way.fields = &selector.Message{
			Header: head.Header, MessageAnnotations: head.MessageAnnotations,
			Properties: head.Properties, ApplicationProperties: head.ApplicationProperties,
		}
	}
	way.fields.Overlay = nil
	if at.via != nil && rt.cluster.has(command.RoutesSeeOrigin) {
		way.fields.Overlay = at.via.overlay
	}
	return r.filter.selector.Match(way.fields)
}
