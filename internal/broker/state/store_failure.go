package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// annotationLastError is the annotation in which a consumer reports why an attempt failed, using the modified
// outcome.
const annotationLastError = "x-opt-oncemq-last-error"

// returnModeFor decides how a delivery is counted after its commit was rolled back for reason. It counts as a
// failure only if the message itself could be the cause. cause may be nil.
func returnModeFor(reason string, cause *command.CommitRefusal) returnMode {
	mode := returnFailed
	mode.why = "the transaction was rolled back: " + reason
	if cause != nil {
		mode.why += ": " + cause.Refusal.Description
	}
	switch reason {
	case command.ReasonTimeout, command.ReasonTooLarge, command.ReasonDuplicate, command.ReasonXIDInUse:
		return mode
	case command.ReasonRefused:
		if cause == nil {
			return mode
		}
		switch cause.Refusal.Condition {
		case command.CondNotFound, command.CondDeleted, command.CondUnauthorized, command.CondLimit, command.CondLocked:
		default:
			return mode
		}
	}
	return returnCounted
}

// lastError returns the description for a message that has reached its redelivery limit, or "" if none is
// known.
func (st *messageStore) lastError(s *subscription, mi uint32, mode returnMode) string {
	if mode.why != "" || !st.cluster.since(command.Level3) {
		return mode.why
	}
	return string(msgcodec.Encoded(st.overlayOf(s, mi)).Lookup(annotationLastError).Name())
}
