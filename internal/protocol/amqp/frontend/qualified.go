package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// cutQualified splits a name of the form address::queue. queue is empty if the name is a plain address.
func cutQualified(name string) (address, queue string, refused *amqp.Error) {
	address, queue, found := strings.Cut(name, "::")
	if found && (address == "" || queue == "" || len(queue) > 4096) {
		return "", "", refuse(amqp.ErrCondInvalidField,
			"address::queue needs both names, and the queue's may have at most 4,096 bytes")
	}
	return address, queue, nil
}

// resolveTarget returns the address that a sender's name refers to. queue::queue is that queue. The gateway
// interprets any other qualified name.
func resolveTarget(name string, routing command.Routing) (string, command.Routing, *amqp.Error) {
	address, queue, refused := cutQualified(name)
	switch {
	case refused != nil, queue == "":
		return address, routing, refused
	case queue != address || routing == command.Multicast:
		return name, routing, nil
	}
	return address, command.Anycast, nil
}

// existingSubscription describes the subscription that a source names as address::queue. The source's
// durability and capabilities narrow the search.
func existingSubscription(queue string, source *amqp.Source) command.Subscription {
	return command.Subscription{
		Name: queue, Existing: true, Durable: source.Durable != amqp.DurabilityNone && source.ExpiryPolicy == amqp.ExpiryNever,
		Shared: symbolIn(source.Capabilities, amqp.CapShared), Global: symbolIn(source.Capabilities, amqp.CapGlobal),
	}
}
