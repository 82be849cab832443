package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// cutQualified splits a name of the form address::queue (state/addresses_qualified.go); queue is empty where
// it is a plain address.
func cutQualified(name string) (address, queue string, refused *amqp.Error) {
	address, queue, found := strings.Cut(name, "::")
	if found && (address == "" || queue == "" || len(queue) > 4096) {
		return "", "", refuse(amqp.ErrCondInvalidField,
			"address::queue needs both names, and the queue's may have at most 4,096 bytes")
	}
	return address, queue, nil
}

// sendTo is the address that a sender means: queue::queue is that queue. To a subscription alone nobody sends.
func sendTo(name string, routing command.Routing) (string, command.Routing, *amqp.Error) {
	address, queue, refused := cutQualified(name)
	switch {
	case refused != nil, queue == "":
		return address, routing, refused
	case queue != address || routing == command.Multicast:
		return "", 0, notImplemented("sending to one subscription instead of its topic")
	}
	return address, command.Anycast, nil
}

// existing is the subscription that a source means by its name; what the source says of it besides narrows the choice.
func existing(queue string, source *amqp.Source) command.Subscription {
	return command.Subscription{
		Name: queue, Existing: true, Durable: source.Durable != amqp.DurabilityNone && source.ExpiryPolicy == amqp.ExpiryNever,
		Shared: symbolIn(source.Capabilities, amqp.CapShared), Global: symbolIn(source.Capabilities, amqp.CapGlobal),
	}
}
