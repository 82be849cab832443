package forward

import "github.com/oncemq/oncemq/internal/message"

// FromOutbox is the delivery annotation with which a relay marks a send. A topic refuses such a message until something
// would keep it. It concerns only that send, so no step passes it on.
const FromOutbox = "x-opt-oncemq-outbox"

// LiveOnly is the message annotation with which an outbox's row says that its topic need not keep it. Its value is the
// row's address, so it does not apply to a copy that a consumer sends elsewhere.
const LiveOnly = "x-opt-oncemq-live-only"

// Reserved is the message annotation with which an outbox's row names its broker. It is a list that begins with the
// writer's login, as USER@CLUSTER, or with "" if the writer does not know that yet.
const Reserved = "x-opt-oncemq-reserved"

// ReservationOf returns the login in Reserved, if a relay has sent the encoded message with that annotation. The login
// is "" if the annotation is malformed.
func ReservationOf(encoded []byte) (login string, isReserved bool) {
	head := message.SplitHead(encoded)
	if message.SectionValue(head.DeliveryAnnotations).Lookup(FromOutbox) == nil ||
		message.SectionValue(head.MessageAnnotations).Lookup(Reserved) == nil {
		return "", false
	}
	annotations, _ := message.DecodeMessageAnnotations(head.MessageAnnotations, message.Limits{})
	value, _ := annotations.Lookup(Reserved)
	if names, _ := value.(message.List); len(names) > 0 {
		login, _ = names[0].(string)
	}
	return login, true
}

// OutboxSection returns a delivery-annotations section with FromOutbox.
func OutboxSection() []byte {
	return message.AppendDeliveryAnnotations(nil, message.Map{{Key: message.Symbol(FromOutbox), Value: true}})
}
