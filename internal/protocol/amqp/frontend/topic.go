package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// place is what a terminus says of where it is: by the prefix of its address, and by a capability, which is how JMS clients say it.
func place(address string, capabilities []message.Symbol) (name string, routing command.Routing, refused *amqp.Error) {
	name, routing = command.CutPrefix(address)
	for _, s := range capabilities {
		said := command.AnyRouting
		switch s {
		case amqp.CapQueue, amqp.CapTemporaryQueue:
			said = command.Anycast
		case amqp.CapTopic, amqp.CapTemporaryTopic:
			said = command.Multicast
		}
		if said != command.AnyRouting && routing != command.AnyRouting && said != routing {
			return "", 0, refuse(amqp.ErrCondInvalidField, "the address or another capability says "+routing.String()+", the capability "+string(s)+" something else")
		}
		if said != command.AnyRouting {
			routing = said
		}
	}
	return name, routing, nil
}

// subscription is which one a receiver asks for, should its address be a topic (conformance.md rows 73 to 79): a
// durable one by a terminus that never expires, under its link's name; of a shared one's links each has its own behind
// a bar.
func subscription(name string, source *amqp.Source, noLocal bool) command.Subscription {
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

// find is the subscription that an attach without a source asks about: JMS ends it so. Its capabilities are the link's.
func find(a *amqp.Attach) command.Subscription {
	s := command.Subscription{Durable: true, Name: a.Name}
	s.Shared, s.Global = symbolIn(a.DesiredCapabilities, amqp.CapShared), symbolIn(a.DesiredCapabilities, amqp.CapGlobal)
	if s.Shared {
		s.Name, _, _ = strings.Cut(a.Name, "|")
	}
	return s
}

// found is the source of a subscription that was asked about.
func found(d *command.LinkOpened) amqp.Source {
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
