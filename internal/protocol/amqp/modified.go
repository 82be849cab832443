package amqp

import "github.com/oncemq/oncemq/internal/message"

// Modified is the outcome of a delivery that was not processed and is changed for its next attempt (3.4.5).
type Modified struct {
	// DeliveryFailed counts this attempt as failed. UndeliverableHere prevents redelivery on this link.
	DeliveryFailed, UndeliverableHere bool
	// MessageAnnotations are merged into the message's; nil if absent.
	MessageAnnotations message.Map
}

func (*Modified) deliveryState() {}

// AppendAMQP implements [message.Composite].
func (x *Modified) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeModified)
	w.BoolOr(x.DeliveryFailed, false)
	w.BoolOr(x.UndeliverableHere, false)
	w.Map(x.MessageAnnotations)
	return w.Close()
}

func (x *Modified) decode(r *reader) {
	l := r.OpenList("modified", 3)
	x.DeliveryFailed = r.BoolOr(&l, "delivery-failed", false)
	x.UndeliverableHere = r.BoolOr(&l, "undeliverable-here", false)
	x.MessageAnnotations = r.Map(&l, "message-annotations")
	r.CloseList(&l)
}
