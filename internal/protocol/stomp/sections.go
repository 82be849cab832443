package stomp

import (
	"errors"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// maxDelay is the longest delay in ms, and the latest delivery time, that the state can read.
const maxDelay = 1<<50 - 1

// CheckSections returns an error unless body is AMQP sections that can be stored as they are.
func CheckSections(body []byte) error {
	s, err := message.ParseSections(body, message.Limits{})
	if err != nil {
		return fmt.Errorf("the body is not an AMQP message: %w", err)
	}
	// A delivery annotation can ask for something that needs a permission, such as skipping the routes.
	if _, symbolic := s.NumericHead(); symbolic || len(body) == 0 || s.DeliveryAnnotations != nil {
		return errors.New("the body must be AMQP sections with numeric descriptors, and without delivery annotations")
	}
	annotations, err := message.DecodeMessageAnnotations(s.MessageAnnotations, message.Limits{})
	for _, name := range [...]string{forward.DeliveryTime, forward.DeliveryDelay} {
		value, _ := annotations.Lookup(name)
		if ms, isLong := value.(int64); value != nil && (!isLong || ms > maxDelay) {
			return fmt.Errorf("the annotation %s must be a long of at most %d ms", name, int64(maxDelay))
		}
	}
	return err
}

// MarkFromOutbox returns sections that have passed CheckSections with the mark of an outbox's relay, in a new slice.
func MarkFromOutbox(body []byte) []byte {
	head := message.SplitHead(body)
	return slices.Concat(head.Header, forward.OutboxSection(), body[len(head.Header):])
}

// Sections returns a stored message as its consumer sees it, without its delivery annotations. The result may alias
// stored.
func Sections(stored, overlay []byte) ([]byte, error) {
	s, err := message.ParseSections(stored, message.Limits{})
	if err != nil || (len(overlay) == 0 && s.DeliveryAnnotations == nil) {
		return stored, err
	}
	s.DeliveryAnnotations = nil
	forward.View(&s, overlay)
	return s.Join(), nil
}

const annotationLastError message.Symbol = "x-opt-oncemq-last-error"

// LastError returns the encoded annotations with which a failed delivery records its error.
func LastError(text string) []byte {
	return message.AppendValue(nil, message.Map{{Key: annotationLastError, Value: text}})
}

// RetryReason returns the encoded annotations that say why a message goes back at once, and without a failure.
func RetryReason(text string) []byte {
	return message.AppendValue(nil, message.Map{{Key: message.Symbol("x-opt-oncemq-retry-reason"), Value: text}})
}

// RetryAfter returns the encoded annotations that make a returned message wait. lastError may be empty.
func RetryAfter(millis int64, lastError string) []byte {
	notes := message.Map{{Key: message.Symbol(forward.DeliveryDelay), Value: millis}}
	if lastError != "" {
		notes = append(notes, message.Pair{Key: annotationLastError, Value: lastError})
	}
	return message.AppendValue(nil, notes)
}

// BypassCaller returns the encoded annotations with which a consumer asks to bypass the caller of a request.
func BypassCaller() []byte {
	return message.AppendValue(nil, message.Map{{Key: message.Symbol("x-opt-oncemq-bypass-caller"), Value: true}})
}
