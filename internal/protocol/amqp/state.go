package amqp

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/message"
)

// DeliveryState is the state of a delivery at one end: *Received, *TransactionalState, or one of the outcomes
// *Accepted, *Rejected, *Released, *Modified and *Declared. The states without fields need no allocation.
type DeliveryState interface {
	message.Composite
	deliveryState()
}

// IsOutcome reports whether s is a terminal state: accepted, rejected, released, modified or declared.
func IsOutcome(s DeliveryState) bool {
	switch s.(type) {
	case *Accepted, *Rejected, *Released, *Modified, *Declared:
		return true
	}
	return false
}

// CloneState returns a copy of s that shares no byte slice with it, for callers that keep a state longer than
// its frame.
func CloneState(s DeliveryState) DeliveryState {
	switch x := s.(type) {
	case *Rejected:
		return &Rejected{Error: cloneError(x.Error)}
	case *Modified:
		c := *x
		c.MessageAnnotations = message.CloneMap(x.MessageAnnotations)
		return &c
	case *Received:
		c := *x
		return &c
	case *Declared:
		return &Declared{TxnID: bytes.Clone(x.TxnID)}
	case *TransactionalState:
		return &TransactionalState{TxnID: bytes.Clone(x.TxnID), Outcome: CloneState(x.Outcome)}
	}
	return s
}

func cloneError(e *Error) *Error {
	if e == nil {
		return nil
	}
	return &Error{Condition: e.Condition, Description: e.Description, Info: message.CloneMap(e.Info)}
}
