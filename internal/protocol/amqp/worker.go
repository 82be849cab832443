package amqp

import (
	"time"

	"github.com/oncemq/oncemq/internal/message"
)

// The extensions that let a worker handle failures and long jobs (amqp-extensions.md).
const (
	// PropTxIdleTimeout and PropTxTimeout, in Open.Properties, are the node's transaction time-outs in ms.
	PropTxIdleTimeout message.Symbol = "oncemq:tx-idle-timeout"
	PropTxTimeout     message.Symbol = "oncemq:tx-timeout"
	// PropLongTransactions, in a client's Open.Properties, turns the default idle time-out of its transactions off.
	PropLongTransactions message.Symbol = "oncemq:long-transactions"
	// PropName, in a client's Open.Properties, is the name that operators see.
	PropName message.Symbol = "oncemq:name"
	// PropTagFlags, in a client's Open.Properties, asks for TagFlags at the end of each delivery-tag.
	PropTagFlags message.Symbol = "oncemq:tag-flags"
	// CapOutboxReports, in a node's Open.OfferedCapabilities, says that it takes the reports of relays.
	CapOutboxReports message.Symbol = "oncemq:outbox-reports"
	// PropCluster, in a node's Open.Properties, is the long by which a relay claims an outbox for that cluster.
	PropCluster message.Symbol = "oncemq:cluster"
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
	// PropHandlers, in a receiver's Attach.Properties, is the number of handlers of the worker that it belongs to. In
	// Open.Properties, it applies to the receivers that have none.
	PropHandlers message.Symbol = "oncemq:handlers"
	// PropMaxBytes, in a receiver's Attach.Properties, limits the size of the messages that one grant of credit brings.
	PropMaxBytes message.Symbol = "oncemq:max-bytes"
	// AnnotationKeepAlive makes a declare restart the idle time-out of a transaction that is already open.
	AnnotationKeepAlive message.Symbol = "x-opt-oncemq-keep-alive"
	// AnnotationOnRollback, on a discharge, is a FailureAction.
	AnnotationOnRollback message.Symbol = "x-opt-oncemq-on-rollback"
	// AnnotationLastError is the error of a failed attempt: on a discharge, in a modified outcome and on a message.
	AnnotationLastError message.Symbol = "x-opt-oncemq-last-error"
	// AnnotationRetryReason replaces it for a message that goes back at once and without a failure.
	AnnotationRetryReason message.Symbol = "x-opt-oncemq-retry-reason"
	// AnnotationDelay, on a discharge or in a modified outcome, is the time in ms until the next attempt.
	AnnotationDelay message.Symbol = "x-opt-delivery-delay"
	// AnnotationBypassCaller, in a modified outcome, asks for no messages with that reply address for a few seconds.
	AnnotationBypassCaller message.Symbol = "x-opt-oncemq-bypass-caller"
	// AnnotationExpiresIn is a delivery annotation: the time in ms until the message expires.
	AnnotationExpiresIn message.Symbol = "x-opt-oncemq-expires-in"
)

// TagFlags is the 21st byte of a delivery-tag. It comes with each delivery, because the feature level and a queue's
// policy can change while a client is connected.
type TagFlags byte

const (
	// TagRetryTimes says that the broker obeys AnnotationDelay when the delivery is returned.
	TagRetryTimes TagFlags = 1 << iota
	// TagSerial says that the message is in a serial group, so that it keeps its place during a delay.
	TagSerial
	// TagUnordered says that the message is in no group and no exclusive queue, so that several consumers keep no order
	// for it. It comes only with TagRetryTimes.
	TagUnordered
	// TagMayWait says that the worker should give the message back with a delay, instead of holding it through a pause.
	// Its group then waits in the broker. It comes only with TagRetryTimes, and only if PropHandlers is 2 or more.
	TagMayWait
)

// MaxRetryDelay is the longest time for which a returned message can be made to wait.
const MaxRetryDelay = 366 * 24 * time.Hour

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
	// Text is the error, for operators and the dead letter. It may be empty.
	Text string
	// Delay, with FailureRelease, is how long the message waits in the broker. It needs TagRetryTimes.
	Delay time.Duration
}

// Annotations returns the text and the delay, as far as they are set. The delay is rounded up to whole ms.
func (f Failure) Annotations() (notes message.Map) {
	if f.Text != "" {
		notes = append(notes, message.Pair{Key: AnnotationLastError, Value: f.Text})
	}
	if f.Action == FailureRelease && f.Delay > 0 {
		notes = append(notes, message.Pair{Key: AnnotationDelay, Value: (f.Delay + time.Millisecond - 1).Milliseconds()})
	}
	return notes
}

// Outcome returns the outcome that has the failure's effect.
func (f Failure) Outcome() DeliveryState {
	switch {
	case f == Failure{Action: FailureRelease}:
		return &Released{}
	case f.Action == FailureRelease && f.Delay == 0:
		return &Modified{MessageAnnotations: message.Map{{Key: AnnotationRetryReason, Value: f.Text}}}
	case f.Action == FailureReject:
		return &Rejected{Error: &Error{Condition: CondRejected, Description: f.Text}}
	}
	return &Modified{DeliveryFailed: f.Action != FailureRelease, MessageAnnotations: f.Annotations()}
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
