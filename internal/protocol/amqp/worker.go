package amqp

import "github.com/oncemq/oncemq/internal/message"

// The extensions that let a worker handle failures and long jobs (amqp-extensions.md).
const (
	// PropTxIdleTimeout and PropTxTimeout, in Open.Properties, are the node's transaction time-outs in ms.
	PropTxIdleTimeout message.Symbol = "oncemq:tx-idle-timeout"
	PropTxTimeout     message.Symbol = "oncemq:tx-timeout"
	// PropLongTransactions, in a client's Open.Properties, turns the default idle time-out of its transactions off.
	PropLongTransactions message.Symbol = "oncemq:long-transactions"
	// PropName, in a client's Open.Properties, is the name that operators see.
	PropName message.Symbol = "oncemq:name"
	// InfoFull, in Error.Info, is the address of a send that was refused because that address is full.
	InfoFull message.Symbol = "oncemq:full"
	// PropSettleTimeout, in Attach.Properties, is the queue's settle-timeout in ms, or 0 if it has none.
	PropSettleTimeout message.Symbol = "oncemq:settle-timeout"
	// PropHeld, in Flow.Properties, says that a sender has no credit because its address is full.
	PropHeld message.Symbol = "oncemq:held"
	// PropSubscriptionID, in Attach.Properties, identifies the subscription that a topic's receiver reads.
	PropSubscriptionID message.Symbol = "oncemq:subscription-id"
	// PropSettlesAtCommit, in a receiver's Attach.Properties, says that it gives outcomes only when it commits.
	PropSettlesAtCommit message.Symbol = "oncemq:settles-at-commit"
	// PropWorksAhead, in a receiver's Attach.Properties, says that it may process later messages before it settles
	// one whose delivery-count is 0. The broker repeats it in its answer.
	PropWorksAhead message.Symbol = "oncemq:works-ahead"
	// AnnotationKeepAlive makes a declare restart the idle time-out of a transaction that is already open.
	AnnotationKeepAlive message.Symbol = "x-opt-oncemq-keep-alive"
	// AnnotationOnRollback, on a discharge, is a FailureAction.
	AnnotationOnRollback message.Symbol = "x-opt-oncemq-on-rollback"
	// AnnotationLastError is the error of a failed attempt: on a discharge, in a modified outcome and on a message.
	AnnotationLastError message.Symbol = "x-opt-oncemq-last-error"
	// AnnotationBypassCaller, in a modified outcome, asks for no messages with that reply address for a few seconds.
	AnnotationBypassCaller message.Symbol = "x-opt-oncemq-bypass-caller"
	// AnnotationExpiresIn is a delivery annotation: the time in ms until the message expires.
	AnnotationExpiresIn message.Symbol = "x-opt-oncemq-expires-in"
)

// CondRejected is the condition with which an application rejects a message.
const CondRejected message.Symbol = "oncemq:rejected"

// FailureAction determines what becomes of a message whose processing failed.
type FailureAction string

// The actions. Any other value is treated as FailureCount.
const (
	// FailureCount returns the message and counts a failure.
	FailureCount FailureAction = "count"
	// FailureRelease returns the message without counting a failure.
	FailureRelease FailureAction = "release"
	// FailureReject dead-letters the message.
	FailureReject FailureAction = "reject"
	// FailureByCause is for a commit. If the broker rolls it back, a failure is counted only if the message can
	// be the cause.
	FailureByCause FailureAction = "by-cause"
)

// Failure is how the processing of a message failed. The zero value counts a failure and gives no reason.
type Failure struct {
	Action FailureAction
	// Text is the error, for the dead letter. It may be empty.
	Text string
}

// Outcome returns the outcome that has the failure's effect.
func (f Failure) Outcome() DeliveryState {
	switch {
	case f.Action == FailureRelease:
		return &Released{}
	case f.Action == FailureReject:
		return &Rejected{Error: &Error{Condition: CondRejected, Description: f.Text}}
	case f.Text == "":
		return &Modified{DeliveryFailed: true}
	}
	return &Modified{DeliveryFailed: true, MessageAnnotations: message.Map{{Key: AnnotationLastError, Value: f.Text}}}
}

// Environmental reports whether a refusal with this condition is due to the state of the broker or of the user's
// permissions, rather than to the content of a message.
func Environmental(condition message.Symbol) bool {
	switch condition {
	case ErrCondUnauthorizedAccess, ErrCondNotFound, ErrCondResourceDeleted, ErrCondResourceLimitExceeded,
		ErrCondResourceLocked, ErrCondDetachForced, ErrCondConnectionForced, ErrCondInternalError, ErrCondIllegalState:
		return true
	default:
		return false
	}
}

// PropReconnects is a property of a client's Open. With true, the client fails over by itself, and a slow node may send
// it away. With false, even a client with CapOncemqClient stays.
const PropReconnects message.Symbol = "oncemq:reconnects"
