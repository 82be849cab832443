package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

const (
	// maxCopiedHeads limits the bytes that routes add to one command. Copies share the body, but each keeps its own
	// head in memory until the end of the entry.
	maxCopiedHeads = 64 << 20
	// routesPerOperation is how many examined routes count as one operation of a transaction.
	routesPerOperation = 10
	// A target that cannot hold all senders only slows them, up to twice its limit and this much more. That leaves room
	// for the messages that were on their way when it became full.
	overfillMessages = 1000
	overfillBytes    = 16 << 20
	// It refuses messages at twice its limit and this much more. Held senders still add a transaction now and then.
	floodMessages = 100_000
	floodBytes    = 256 << 20
)

func (way *routing) copies() int { return len(way.arrivals) - 1 }

func (way *routing) copiedHeadBytes() int { return way.copies() * msgcodec.SplitHead(way.message).Size }

// checkRoutedSend is checkSendLimits for an address with routes. It adds up demands, because several paths may lead to
// one address.
func (am *admission) checkRoutedSend(p *plan, to sendTarget, s sent, credited bool) *command.Refusal {
	a := p.address
	if r := am.missedRoute(a, s); r != nil {
		return refuseSuspended(r)
	}
	if len(s.message) > maxCopiedHeads/maxFanOut {
		if way := am.routes.follow(a.name, s); way.copiedHeadBytes() > maxCopiedHeads {
			return refusal(command.CondTooLarge, "routes would copy %d bytes of this message's properties; the limit is %d",
				way.copiedHeadBytes(), maxCopiedHeads)
		}
	}
	if len(am.policies.list) == 0 {
		return nil
	}
	var ds demands
	am.addDemands(&ds, a, to, s)
	return am.checkDemands(p, &ds, credited)
}

// checkRoutedDemand applies when-full=hold to messages that routes bring to a full address. Credit comes before the
// message, so they are stored, and p.overfills makes their sender wait afterwards. That cannot stop a program that
// opens a new sender for each message, which is refused in the end.
func (am *admission) checkRoutedDemand(p *plan, d *demand) *command.Refusal {
	a := d.address
	if d.source == nil || d.messages <= 0 || !am.cluster.has(command.TargetsHoldTheirSenders) ||
		!am.addresses.shouldThrottle(a, 5) {
		return nil
	}
	overfull := am.exceedsTwiceItsLimit(a, overfillMessages, overfillBytes) && !am.addresses.holdsAllOf(a, d.source)
	mayHold := am.cluster.has(command.OverfullTargetsHold) && !am.exceedsTwiceItsLimit(a, floodMessages, floodBytes)
	if overfull && !mayHold {
		return refusal(command.CondLimit, "the %s %+.300q is full: routes have filled it to over twice its limit; "+
			"send again when some messages are consumed", a.routing(), a.name)
	}
	p.overfills = append(p.overfills, command.Overfill{
		Target: d.sentTo.inc, Address: d.sentTo.name, Full: a.name, Holds: overfull,
	})
	return nil
}

// exceedsTwiceItsLimit reports whether a has at least twice one of its limits, and the margin for that limit.
func (am *admission) exceedsTwiceItsLimit(a *address, marginMessages, marginBytes uint64) bool {
	r := am.policies.rulesOf(a)
	messages, bytes := am.addresses.usage(a)
	tooMany := r.maxMessages != 0 && (messages-min(messages, marginMessages))/2 >= r.maxMessages
	tooLarge := r.maxBytes != 0 && (bytes-min(bytes, marginBytes))/2 >= r.maxBytes
	return tooMany || tooLarge
}

// missedRoute returns a suspended route without which a message that is sent to a could be lost, or nil. A queue keeps
// what its routes do not take, but a topic does not. A missing copy is tolerated if the message is kept elsewhere, so
// that removing a user who has tapped a topic does not stop its senders.
func (am *admission) missedRoute(a *address, s sent) *route {
	if a == nil || !a.routed || am.routes.suspended.Len() == 0 {
		return nil
	}
	for _, r := range am.routes.follow(a.name, s).missed {
		if am.addresses.byName[r.From].topic && (!r.Copy || !am.surelyKept(a, s)) {
			return r
		}
	}
	return nil
}

// surelyKept reports whether a message that is sent to a reaches a queue, or a subscription that takes every message.
func (am *admission) surelyKept(a *address, s sent) bool {
	takesAll := func(s *subscription) bool { return !s.deleting && s.filter == nil && !s.options.NoLocal }
	for to := range am.addresses.receivers(a, s) {
		if !to.topic || slices.ContainsFunc(to.awake, takesAll) {
			return true
		}
	}
	return false
}

// refuseSuspended uses the condition of a full address, because the same message will pass later. Bridges, outboxes and
// workers then wait, instead of setting it aside.
func refuseSuspended(r *route) *command.Refusal {
	return refusal(command.CondLimit, "route %s is suspended, so the topic %+.300q could lose the message; "+
		"send again when an operator has resumed or removed the route", r.Name, r.From)
}

// tooLargeWhenRouted reports whether routes make a transaction too much work for one log entry.
func (am *admission) tooLargeWhenRouted(c *command.Commit, p *plan) bool {
	if len(am.routes.sources) == 0 {
		return false
	}
	operations := len(c.Sends) + len(c.Settles)
	headBytes := 0
	for i := range c.Sends {
		a := am.addresses.targetOf(&c.Sends[i])
		if a == nil || !a.routed {
			continue
		}
		way := am.routes.follow(a.name, p.sent(c, i))
		operations += way.copies() + way.examined/routesPerOperation
		headBytes += way.copiedHeadBytes()
		if operations > command.MaxTxOperations || headBytes > maxCopiedHeads {
			return true
		}
	}
	return false
}

// admitRouted admits a message that was sent to a wherever the routes lead it. All copies share one body. It reports
// whether any address keeps the message.
func (am *admission) admitRouted(a *address, s sent, in *incoming) (stays bool) {
	way := am.routes.follow(a.name, s)
	am.entry.steps += way.examined
	for _, r := range way.taken {
		r.Messages++
	}
	restamped := map[string]*incoming{} // by the owner of a route
	for _, at := range way.arrivals {
		next := *in
		if r := at.owned; r != nil && am.stamps(am.addresses.byName[r.To]) {
			if restamped[r.Owner] == nil {
				restamped[r.Owner] = new(*in)
				restamped[r.Owner].replaceHead(in.head.WithSender(r.Owner))
			}
			next = *restamped[r.Owner]
			next.body = in.body
		}
		if at.via != nil {
			next.overlay = am.routedOverlay(a, at, in)
			next.pass(forward.Route)
		}
		if am.admitSent(am.addresses.byName[at.address], &next) {
			stays = true
		}
		in.body = next.body
	}
	return stays
}

// routedOverlay returns the overlay of a message that was sent to a, and that a route has brought to another address.
//
// The address a remembers the message's duplicate ID. A moved message therefore has a in its itinerary, so that its
// consumer can send it there again. A copy has not, because it would then be stored next to its original.
func (am *admission) routedOverlay(a *address, at routeArrival, in *incoming) []byte {
	visits := parseItinerary(in.overlay)
	if key, ok := idKey(&in.head); ok && !at.copied && forward.Route.Rule(forward.Via) == forward.Extended {
		visits = visits.followedBy(itinerary{am.duplicates.visitOf(key, a.name, a.topic)})
	}
	if len(parseDeaths(in.overlay)) > 0 { // a retried conflict
		return visits.addTo(msgcodec.MergeOverlay(in.overlay, at.via.overlay))
	}
	return visits.addTo(at.via.overlay)
}
