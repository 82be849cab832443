package frontend

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// The answer to an attach describes the terminus that the broker really has (AMQP 2.6.3), which may be less than the
// client asked for. Only a durable subscription outlives its link, and no terminus has a timeout.

// grantedSource returns the source for the answer to a receiver's Attach. sub is its subscription if the
// address is a topic.
func (k *receiver) grantedSource(routing command.Routing, sub command.Subscription) amqp.Source {
	source := *k.eng.Remote().Source
	source.Filter = k.filters.honoured(routing)
	source.DynamicNodeProperties = nil
	source.Timeout = 0
	source.Capabilities = slices.DeleteFunc(supportedCapabilities(source.Capabilities), func(s message.Symbol) bool {
		return (s == amqp.CapShared && !sub.Shared) || (s == amqp.CapGlobal && !sub.Global)
	})
	if sub.Durable {
		source.Durable, source.ExpiryPolicy = max(source.Durable, amqp.DurabilityConfiguration), amqp.ExpiryNever
	} else {
		source.Durable, source.ExpiryPolicy = amqp.DurabilityNone, amqp.ExpiryLinkDetach
	}
	switch {
	case source.DistributionMode == "":
	case k.browses, routing == command.Multicast && !k.gw.Visits():
		source.DistributionMode = amqp.DistributionCopy
	default:
		source.DistributionMode = amqp.DistributionMove
	}
	source.Outcomes = slices.DeleteFunc(slices.Clone(source.Outcomes), func(s message.Symbol) bool {
		return !symbolIn(outcomes, s)
	})
	return source
}

// grantedTarget returns the target for the answer to a sender's Attach.
func grantedTarget(requested *amqp.Target) *amqp.Target {
	capabilities := slices.DeleteFunc(supportedCapabilities(requested.Capabilities), func(s message.Symbol) bool {
		return s == amqp.CapShared || s == amqp.CapGlobal
	})
	return &amqp.Target{Address: requested.Address, ExpiryPolicy: amqp.ExpiryLinkDetach, Capabilities: capabilities}
}

// checkDistribution refuses an unknown distribution-mode: a misspelt "copy" must not consume the queue.
func checkDistribution(mode message.Symbol) *amqp.Error {
	if mode == "" || mode == amqp.DistributionMove || mode == amqp.DistributionCopy {
		return nil
	}
	return refuse(amqp.ErrCondNotImplemented, "the distribution-mode "+string(mode)+" is not supported: use move or copy")
}

// defaultOutcome returns the outcome for deliveries that are settled without one. That is the requested outcome
// if it is valid for a message, and otherwise released.
func defaultOutcome(requested amqp.DeliveryState) amqp.DeliveryState {
	if _, err := dispositionOf(requested); err != nil {
		return &amqp.Released{}
	}
	return requested
}
