package state

import "github.com/oncemq/oncemq/internal/broker/command"

// The policy setting subscription-expiry gives each durable subscription of a topic a second disposal, its expiry. It
// is independent of the one that a client has asked for, and whichever is due first deletes the subscription.

// changeExpiries applies a changed setting to the subscriptions of a.
func (sb *subscriptionTable) changeExpiries(a *address) {
	for _, s := range a.subs {
		sb.entry.steps++
		sb.applyExpiry(s)
	}
}

// applyExpiry gives s the expiry that its topic's policy sets, counted from now. A bridge's own subscription gets
// none, because it must keep the messages while the bridge's target is away. It ends with its bridge.
func (sb *subscriptionTable) applyExpiry(s *subscription) {
	millis := sb.policies.rulesOf(s.address).subscriptionExpiry
	if millis == 0 || !s.options.Durable || s.unreachable() || s.key.principal == command.BridgePrincipal {
		sb.dropExpiry(s)
		return
	}
	if s.expiry == nil {
		s.expiry = &disposal{sub: s, byPolicy: true}
	}
	s.expiry.UnusedMillis = millis
	sb.restartExpiry(s)
}

// restartExpiry counts the time of s from now, or stops counting while it has a link or is paused.
func (sb *subscriptionTable) restartExpiry(s *subscription) {
	switch x := s.expiry; {
	case x == nil:
	case s.refs > 0 || s.paused():
		sb.scheduleDisposal(x, 0)
	default:
		sb.scheduleDisposal(x, sb.cluster.uptime+int64(x.UnusedMillis))
	}
}

// dropExpiry removes the expiry of s, if it has one.
func (sb *subscriptionTable) dropExpiry(s *subscription) {
	if x := s.expiry; x != nil {
		s.expiry = nil
		x.gone = true
		sb.scheduleDisposal(x, 0)
	}
}

// expire deletes a subscription whose expiry is due, and reports it to all nodes.
func (sb *subscriptionTable) expire(s *subscription) {
	sb.entry.effects = append(sb.entry.effects, command.Effect{
		Kind: command.EffectSubscriptionExpired,
		Detail: &command.ExpiredSubscription{
			Topic: s.address.name, Name: s.options.Name, User: s.key.principal, ClientID: s.key.container,
			Messages: s.waiting() + s.notDue(), UnusedMillis: s.expiry.UnusedMillis,
		},
	})
	sb.end(s)
}
