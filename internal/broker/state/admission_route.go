package state

import "github.com/oncemq/oncemq/internal/message/forward"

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
