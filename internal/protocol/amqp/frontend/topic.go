package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// parseAddress returns a terminus's address without its prefix, and whether it asks for a queue or a topic. The
// client can state that with the prefix or, as JMS clients do, with a capability.
func parseAddress(address string, capabilities []message.Symbol) (name string, routing command.Routing, _ *amqp.Error) {
	name, routing = command.CutPrefix(address)
	for _, s := range capabilities {
		requested := command.AnyRouting
		switch s {
		case amqp.CapQueue, amqp.CapTemporaryQueue:
			requested = command.Anycast
		case amqp.CapTopic, amqp.CapTemporaryTopic:
			requested = command.Multicast
		}
		if requested != command.AnyRouting && routing != command.AnyRouting && requested != routing {
			return "", 0, refuse(amqp.ErrCondInvalidField, "the capability "+string(s)+
				" conflicts with the address or another capability, which specifies "+routing.String())
		}
		if requested != command.AnyRouting {
			routing = requested
		}
	}
	return name, routing, nil
}

// subscriptionOf returns the subscription that a receiver asks for, in case its address is a topic
// (conformance.md rows 73 to 79). A durable terminus that never expires asks for a durable subscription. The
// subscription has the link's name or, if it is shared, the part of it before "|".
func subscriptionOf(name string, source *amqp.Source, noLocal bool) command.Subscription {
	s := command.Subscription{
		Durable: source.Durable != amqp.DurabilityNone && source.ExpiryPolicy == amqp.ExpiryNever,
		Shared:  symbolIn(source.Capabilities, amqp.CapShared),
		NoLocal: noLocal,
	}
	if !s.Named() {
		return s
	}
	s.Name = name
	if s.Shared {
		s.Global = symbolIn(source.Capabilities, amqp.CapGlobal)
		s.Name, _, _ = strings.Cut(name, "|")
	}
	return s
}

// lookupSubscription returns the subscription that an Attach without a source asks about, which is how JMS
// clients unsubscribe. Without a source, the capabilities are on the link.
func lookupSubscription(a *amqp.Attach) command.Subscription {
	s := command.Subscription{Durable: true, Name: a.Name}
	s.Shared, s.Global = symbolIn(a.DesiredCapabilities, amqp.CapShared), symbolIn(a.DesiredCapabilities, amqp.CapGlobal)
	if s.Shared {
		s.Name, _, _ = strings.Cut(a.Name, "|")
	}
	return s
}

// subscriptionSource returns the source that describes a subscription to a client that has looked it up.
func subscriptionSource(d *command.LinkOpened) amqp.Source {
	source := amqp.Source{
		Address: message.Some(d.Address), Durable: amqp.DurabilityUnsettledState, ExpiryPolicy: amqp.ExpiryNever,
		DistributionMode: amqp.DistributionCopy,
		Capabilities:     []message.Symbol{amqp.CapTopic},
	}
	if d.Subscription.Shared {
		source.Capabilities = append(source.Capabilities, amqp.CapShared)
	}
	if d.Subscription.Global {
		source.Capabilities = append(source.Capabilities, amqp.CapGlobal)
	}
	return source
}
