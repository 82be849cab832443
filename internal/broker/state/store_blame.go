package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// annotationLastError is where a consumer leaves the error of a failed attempt, by a modified outcome.
const annotationLastError = "x-opt-oncemq-last-error"

// giveByCause is how a delivery goes back from a commit that was rolled back for reason. It counts as a failure only if
// the message can be the cause. cause may be nil.
func giveByCause(reason string, cause *command.CommitRefusal) give {
	g := giveFailed
	g.why = "the transaction was rolled back: " + reason
	if cause != nil {
		g.why += ": " + cause.Refusal.Description
	}
	switch reason {
	case command.ReasonTimeout, command.ReasonTooLarge, command.ReasonDuplicate, command.ReasonXIDInUse:
		return g
	case command.ReasonRefused:
		if cause == nil {
			return g
		}
		switch cause.Refusal.Condition {
		case command.CondNotFound, command.CondDeleted, command.CondUnauthorized, command.CondLimit, command.CondLocked:
		default:
			return g
		}
	}
	return giveCounted
}

// lastError is the description for a message that has reached its redelivery limit, or "" if none is known.
func (st *messageStore) lastError(s *subscription, mi uint32, g give) string {
	if g.why != "" || !st.cluster.since(command.Level3) {
		return g.why
	}
	return string(msgcodec.Encoded(st.overlayOf(s, mi)).Lookup(annotationLastError).Name())
}
