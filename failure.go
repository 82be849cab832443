package oncemq

import (
	"context"
	"errors"
	"strings"

	"github.com/oncemq/oncemq/internal/amqp"
)

// The two ways in which a handler can qualify its error. Test for them with errors.Is.
var (
	// ErrRetryLater matches an error from [RetryLater].
	ErrRetryLater = errors.New("oncemq: retry later")
	// ErrRejected matches an error from [Reject].
	ErrRejected = errors.New("oncemq: rejected")
)

// RetryLater marks err as not the message's fault, such as a database outage. If a handler returns it, the message goes
// back to its queue without counting towards the redelivery limit; [Consume] reports the error and pauses. The result
// has err's text, wraps err and matches ErrRetryLater. RetryLater(nil) is nil.
func RetryLater(err error) error { return mark(err, ErrRetryLater) }

// Reject marks err as permanent: the message can never be processed. If a handler returns it, the transaction is rolled
// back and the message becomes a dead letter at once, with err's text as the reason. The result has err's text, wraps
// err and matches ErrRejected. Reject(nil) is nil.
func Reject(err error) error { return mark(err, ErrRejected) }

// markedError is an error with ErrRetryLater or ErrRejected attached.
type markedError struct{ err, kind error }

func mark(err, kind error) error {
	if err == nil {
		return nil
	}
	return &markedError{err: err, kind: kind}
}

func (e *markedError) Error() string   { return e.err.Error() }
func (e *markedError) Unwrap() []error { return []error{e.kind, e.err} }

// IsRetryLater reports whether err is not the fault of the message being handled. That is true of errors from
// [RetryLater], and of this package's errors for a missing permission, a missing or full address, an exceeded quota, a
// lost delivery or an unreachable cluster. If err has been marked more than once, the outermost mark decides.
func IsRetryLater(err error) bool {
	var marked *markedError
	if errors.As(err, &marked) {
		return errors.Is(marked.kind, ErrRetryLater)
	}
	var refusal *Error
	switch {
	case errors.Is(err, ErrRejected):
		return false
	case errors.As(err, &refusal):
		return environmental(amqp.Symbol(refusal.Condition))
	}
	return errors.Is(err, ErrRetryLater) || errors.Is(err, ErrDeliveryLost) || errors.Is(err, ErrExpired) ||
		errors.Is(err, ErrClosed)
}

// environmental reports whether a refusal with this condition would meet any other message too.
func environmental(condition amqp.Symbol) bool {
	switch condition {
	case amqp.ErrCondUnauthorizedAccess, amqp.ErrCondNotFound, amqp.ErrCondResourceDeleted,
		amqp.ErrCondResourceLimitExceeded, amqp.ErrCondResourceLocked, amqp.ErrCondDetachForced,
		amqp.ErrCondConnectionForced, amqp.ErrCondInternalError:
		return true
	default:
		return false
	}
}

// annotationLastError carries the error of a message's latest failed attempt.
const annotationLastError = "x-opt-oncemq-last-error"

// Fail settles the delivery according to the error that its processing ended with, as [Consume] does:
//   - An error from [Reject] dead-letters the message, with the error's text as the reason.
//   - If [IsRetryLater] is true, the message is released without counting a failure. Pause before the next Receive.
//   - Any other error counts as a failure, and its text stays with the message.
//
// Fail returns the same errors as Accept.
func (d *Delivery) Fail(ctx context.Context, cause error) error {
	if cause == nil {
		return errors.New("oncemq: Fail needs the error that the processing ended with, not nil")
	}
	return d.settle(ctx, failureOutcome(cause))
}

// failureOutcome is the outcome for a delivery whose processing ended with err.
func failureOutcome(err error) amqp.DeliveryState {
	switch {
	case IsRetryLater(err):
		return &amqp.Released{}
	case errors.Is(err, ErrRejected):
		return rejected(summary(err))
	}
	note := amqp.Map{{Key: amqp.Symbol(annotationLastError), Value: summary(err)}}
	return &amqp.Modified{DeliveryFailed: true, MessageAnnotations: note}
}

// maxSummary is how many bytes of an error's text a dead letter has space for.
const maxSummary = 232

// summary is err's text as valid UTF-8. A long text loses its middle, because the root cause is usually at the end.
func summary(err error) string {
	const gap = " ... "
	text := strings.ToValidUTF8(err.Error(), "?")
	if len(text) <= maxSummary {
		return text
	}
	half := (maxSummary - len(gap)) / 2
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}
