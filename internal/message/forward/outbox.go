package forward

import "github.com/oncemq/oncemq/internal/message"

// FromOutbox is the delivery annotation with which a relay marks a send. A topic refuses such a message until something
// would keep it. It concerns only that send, so no step passes it on.
const FromOutbox = "x-opt-oncemq-outbox"

// LiveOnly is the message annotation with which an outbox's row says that its topic need not keep it. Its value is the
// row's address, so it does not apply to a copy that a consumer sends elsewhere.
const LiveOnly = "x-opt-oncemq-live-only"

// OutboxSection returns a delivery-annotations section with FromOutbox.
func OutboxSection() []byte {
	return message.AppendDeliveryAnnotations(nil, message.Map{{Key: message.Symbol(FromOutbox), Value: true}})
}
