package export

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// markRestored adds the delivery annotation that makes the broker store a message even if it remembers the message's
// duplicate ID. A message without such an ID is returned as it is.
func markRestored(message []byte) ([]byte, error) {
	s, err := amqp.ParseSections(message, limits)
	if err != nil || !bytes.Contains(s.ApplicationProperties, []byte("_DUPL_ID")) {
		return message, err
	}
	notes, err := amqp.DecodeDeliveryAnnotations(s.DeliveryAnnotations, limits)
	if err != nil {
		return nil, err
	}
	notes = append(slices.DeleteFunc(notes, isRestoreMark), amqp.Pair{Key: restoreMark, Value: true})
	return slices.Concat(s.Header, amqp.AppendDeliveryAnnotations(nil, notes), s.Rest), nil
}

// unmarkRestored undoes markRestored, so that an imported message is exported as it was before.
func unmarkRestored(message []byte) []byte {
	s, err := amqp.ParseSections(message, limits)
	if err != nil || !bytes.Contains(s.DeliveryAnnotations, []byte(restoreMark)) {
		return message
	}
	notes, err := amqp.DecodeDeliveryAnnotations(s.DeliveryAnnotations, limits)
	if err != nil {
		return message
	}
	var section []byte
	if notes = slices.DeleteFunc(notes, isRestoreMark); len(notes) > 0 {
		section = amqp.AppendDeliveryAnnotations(nil, notes)
	}
	return slices.Concat(s.Header, section, s.Rest)
}

const restoreMark = amqp.Symbol(command.RestoreAnnotation)

func isRestoreMark(p amqp.Pair) bool {
	key, _ := p.Key.(amqp.Symbol)
	return key == restoreMark
}
