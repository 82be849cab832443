package frontend

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// The state machine reads the sections before a message's body only in their usual encoding, and treats any
// other encoding as absent. A message in another valid encoding is therefore rewritten here, before it enters
// the log.

// maxDeliveryDelay is the longest delay in ms that the state accepts.
const maxDeliveryDelay = 1<<50 - 1

var delayPrefix = []byte("x-opt-delivery-")

// normalize rewrites d.Payload and s if the state machine would misread the message. It refuses a delay that is
// not a number.
func normalize(d *engine.Delivery, s *message.Sections) *amqp.Error {
	head, changed := s.NumericHead()
	if bytes.Contains(s.MessageAnnotations, delayPrefix) {
		annotations, err := normalizeDelay(s.MessageAnnotations)
		if err != nil {
			return err
		}
		if annotations != nil {
			head[2], changed = annotations, true
		}
	}
	if !changed {
		return nil
	}
	d.Payload, d.Owned = s.WithHead(head), true
	var err *amqp.Error
	*s, err = parse(d)
	return err
}

// normalizeDelay returns the message annotations with their delay as a long, or nil if the state can read them as is.
func normalizeDelay(section []byte) ([]byte, *amqp.Error) {
	annotations, err := message.DecodeMessageAnnotations(section, message.Limits{})
	if err != nil {
		return nil, refuse(amqp.ErrCondDecodeError, err.Error())
	}
	changed := false
	for i := range annotations {
		key, _ := stringOf(annotations[i].Key)
		if (key != forward.DeliveryTime && key != forward.DeliveryDelay) || annotations[i].Value == nil {
			continue
		}
		ms, ok := integerOf(annotations[i].Value)
		if !ok || (key == forward.DeliveryDelay && ms > maxDeliveryDelay) {
			return nil, refuse(amqp.ErrCondInvalidField, "the annotation "+key+" must be a number of milliseconds")
		}
		switch annotations[i].Value.(type) {
		case int16, uint16, float32, float64, string:
			annotations[i].Value, changed = ms, true
		}
	}
	if !changed {
		return nil, nil
	}
	return message.AppendMessageAnnotations(nil, annotations), nil
}
