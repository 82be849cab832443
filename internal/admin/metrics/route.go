package metrics

import "github.com/oncemq/oncemq/internal/broker/state"

func collectRoute(s series, r *state.RouteInfo) {
	suspended := 0.0
	if r.Suspended {
		suspended = 1
	}
	s.put("route_suspended", "1 while a route takes no messages, because its owner lacks a permission.", suspended,
		"route", r.Name)
	s.put("route_messages_total", "Messages that a route has copied or moved.", float64(r.Messages), "route", r.Name)
}
