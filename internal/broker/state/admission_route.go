package state

import (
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
)

func (way *routing) copies() int { return len(way.arrivals) - 1 }

func (way *routing) copiedHeadBytes() int { return way.copies() * msgcodec.SplitHead(way.message).Size }

// checkRoutedSend is checkSendLimits for an address with routes. It adds up demands, because several paths may lead to
// one address.
func (am *admission) checkRoutedSend(a *address, s sent, credited bool) *command.Refusal {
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
	am.addDemands(&ds, a, s)
	return am.checkDemands(&ds, credited)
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
	for _, at := range way.arrivals {
		next := *in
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
	return visits.addTo(at.via.overlay)
}
