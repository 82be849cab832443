package export

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// markRestored adds the delivery annotation that makes the broker store a message even if it remembers the message's
// duplicate ID. A message without such an ID is returned as it is.
func markRestored(message []byte) ([]byte, error) {
	s, err := msgcodec.ParseSections(message, limits)
	if err != nil || !bytes.Contains(s.ApplicationProperties, []byte("_DUPL_ID")) {
		return message, err
	}
	notes, err := msgcodec.DecodeDeliveryAnnotations(s.DeliveryAnnotations, limits)
	if err != nil {
		return nil, err
	}
	notes = append(slices.DeleteFunc(notes, isRestoreMark), msgcodec.Pair{Key: restoreMark, Value: true})
	return slices.Concat(s.Header, msgcodec.AppendDeliveryAnnotations(nil, notes), s.Rest), nil
}

// unmarkRestored undoes markRestored, so that an imported message is exported as it was before.
func unmarkRestored(message []byte) []byte {
	s, err := msgcodec.ParseSections(message, limits)
	if err != nil || !bytes.Contains(s.DeliveryAnnotations, []byte(restoreMark)) {
		return message
	}
	notes, err := msgcodec.DecodeDeliveryAnnotations(s.DeliveryAnnotations, limits)
	if err != nil {
		return message
	}
	var section []byte
	if notes = slices.DeleteFunc(notes, isRestoreMark); len(notes) > 0 {
		section = msgcodec.AppendDeliveryAnnotations(nil, notes)
	}
	return slices.Concat(s.Header, section, s.Rest)
}

const restoreMark = msgcodec.Symbol(command.RestoreAnnotation)

func isRestoreMark(p msgcodec.Pair) bool {
	key, _ := p.Key.(msgcodec.Symbol)
	return key == restoreMark
}
