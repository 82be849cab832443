package oncemq

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// The two ways in which a handler can qualify its error. Test for them with errors.Is.
var (
	// ErrRetryLater matches an error from [RetryLater] or [RetryAfter].
	ErrRetryLater = errors.New("oncemq: retry later")
	// ErrRejected matches an error from [Reject].
	ErrRejected = errors.New("oncemq: rejected")
)

// RetryLater marks err as not the message's fault, such as a database outage. If a handler returns it, the message goes
// back to its queue without counting towards the redelivery limit; [Consume] reports the error and backs off. The
// result has err's text, wraps err and matches ErrRetryLater. RetryLater(nil) is nil.
//
// With several workers, or in a serial group, the message spends its pause in the broker. Its group waits, and the
// worker goes on with other messages. After 20 such errors in a row, it pauses for 100 ms after each further one.
// A single worker holds the message instead, which keeps the queue's order. So does any worker in an exclusive queue,
// and in a sticky group below feature level 12.
func RetryLater(err error) error { return mark(err, ErrRetryLater) }

// RetryAfter returns an error that makes the message wait in the broker for d, at most 366 days. No failure is counted,
// and the worker goes on. Later messages overtake it, except those of its group. To give a reason, wrap the error
// with %w. It matches ErrRetryLater, and acts like [RetryLater] if d is not positive.
//
// Below feature level 9, a worker of [Consume] holds the message for that time, and Fail releases it at once.
func RetryAfter(d time.Duration) error { return RetryLater(delayError(min(d, amqp.MaxRetryDelay))) }

type delayError time.Duration

func (e delayError) Error() string { return "retry after " + time.Duration(e).String() }

// namedDelay returns the time that err has from RetryAfter, or 0.
func namedDelay(err error) time.Duration {
	d, _ := errors.AsType[delayError](err)
	return max(0, time.Duration(d))
}

// logLevel returns the level for an error that a worker recovers from. RetryAfter is a handler's choice, and no fault.
func logLevel(err error) slog.Level {
	if _, ok := errors.AsType[delayError](err); ok {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

// Reject marks err as permanent: the message can never be processed. If a handler returns it, the transaction is rolled
// back and the message becomes a dead letter at once, with err's text as the reason. The result has err's text, wraps
// err and matches ErrRejected. Reject(nil) is nil.
func Reject(err error) error { return mark(err, ErrRejected) }

// markedError is an error with ErrRetryLater, ErrRejected or errReplyRefused attached.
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
// lost delivery or an unknown outcome. It is false for [ErrTemporaryGone], because waiting does not help. If err has
// been marked more than once, the outermost mark decides.
func IsRetryLater(err error) bool {
	if marked, ok := errors.AsType[*markedError](err); ok {
		return errors.Is(marked.kind, ErrRetryLater)
	}
	if errors.Is(err, ErrRejected) || waitsInVain(err) {
		return false
	}
	if rollback, ok := errors.AsType[*client.RollbackError](err); ok {
		return rollback.Blameless()
	}
	if refusal, ok := errors.AsType[*amqp.Error](err); ok {
		return amqp.Environmental(refusal.Condition)
	}
	if refusal, ok := errors.AsType[*Error](err); ok {
		return amqp.Environmental(message.Symbol(refusal.Condition))
	}
	for _, target := range []error{ErrRetryLater, ErrDeliveryLost, ErrOutcomeUnknown, ErrExpired, ErrClosed} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// Fail settles the delivery according to the error that its processing ended with, as [Consume] does:
//   - An error from [Reject] dead-letters the message, with the error's text as the reason.
//   - If the error is not the message's fault (see [IsRetryLater]), the message is released without counting a failure.
//     Pause before the next Receive, which gets it again. After [RetryAfter] or in a serial group, the message waits
//     in the broker instead. [RetryLater] has the rule for a handler.
//   - Any other error counts as a failure. Its text stays with the message; see LastError.
//
// Fail returns the same errors as Accept.
func (d *Delivery) Fail(ctx context.Context, cause error) error {
	if cause == nil {
		return errNoCause
	}
	if d.job != nil {
		return d.job.fail(cause)
	}
	return d.settle(ctx, d.outcomeOf(d.r.s.judge(cause, d.replyTo)))
}

// Fail rolls the transaction back because of cause, and treats the deliveries settled in it as [Delivery.Fail] would.
// If there are several, an error from [Reject] only counts as a failure of each, because it does not say which is bad.
// Fail returns the same errors as Rollback.
func (tx *Tx) Fail(ctx context.Context, cause error) error {
	if cause == nil {
		return errNoCause
	}
	var replyTo string
	if tx.job != nil {
		replyTo = tx.job.d.replyTo
	}
	cause = tx.s.judge(cause, replyTo)
	tx.s.d.do(func() {
		if !tx.ended {
			tx.cause = cause
		}
	})
	return tx.Rollback(ctx)
}

var errNoCause = errors.New("oncemq: Fail needs the error that the processing ended with, not nil")

// onRollback tells the state machine what a rollback does with the transaction's deliveries. reason is the
// state machine's own reason for the rollback, or nil. Called with mu held.
func (tx *Tx) onRollback(reason error, deliveries []*client.Delivery) amqp.Failure {
	if tx.cause != nil {
		reason = tx.cause
	} else if reason == nil || errors.Is(reason, ErrClosed) {
		return amqp.Failure{}
	}
	f := failureOf(reason, tx.job.maxBackoff(), deliveries...)
	if f.Action == amqp.FailureReject && len(deliveries) > 1 {
		f.Action = amqp.FailureCount
	}
	tx.postponed = f.Delay > 0 && !tx.commitCalled
	return f
}

// waitsInBroker reports whether the broker keeps the deliveries for a while, after tx has failed with err.
func (tx *Tx) waitsInBroker(err error) (waits bool) {
	if tx.job != nil {
		return tx.job.waitsInBroker(err)
	}
	tx.s.d.do(func() { waits = tx.postponed })
	return waits
}

// outcomeOf returns how d goes back after its processing has ended with err.
func (d *Delivery) outcomeOf(err error) amqp.DeliveryState {
	return failureOf(err, d.job.maxBackoff(), d.inner).Outcome()
}

// waitsInBroker reports whether the outcome for err makes the broker keep the message for a while, without a failure.
func (d *Delivery) waitsInBroker(err error) bool {
	return failureOf(err, d.job.maxBackoff(), d.inner).Delay > 0
}

// brokerDelay returns how long the broker is to keep deliveries after an error that is not their fault. It is 0 if the
// broker cannot do that, or if a pause that nobody has asked for would change the order.
func brokerDelay(err error, maxBackoff time.Duration, deliveries ...*client.Delivery) (delay time.Duration) {
	named := namedDelay(err)
	for _, d := range deliveries {
		switch {
		case named > 0 && d.Has(amqp.TagRetryTimes):
			delay = named
		case d.MayWait():
			delay = max(delay, backoff(int(d.Attempt()), maxBackoff))
		default:
			return 0
		}
	}
	return delay
}

// failureOf returns what becomes of deliveries whose processing ended with err.
func failureOf(err error, maxBackoff time.Duration, deliveries ...*client.Delivery) amqp.Failure {
	switch {
	case IsRetryLater(err):
		delay := brokerDelay(err, maxBackoff, deliveries...)
		return amqp.Failure{Action: amqp.FailureRelease, Text: summary(err), Delay: delay}
	case errors.Is(err, ErrRejected):
		return amqp.Failure{Action: amqp.FailureReject, Text: summary(err)}
	}
	return amqp.Failure{Action: amqp.FailureCount, Text: summary(err)}
}

// maxSummary is how many bytes of an error's text a dead letter has space for.
const maxSummary = 232

// summary returns err's text as valid UTF-8. A long text loses its middle, because the root cause is usually at
// the end.
func summary(err error) string {
	const gap = " ... "
	text := strings.ToValidUTF8(err.Error(), "?")
	if len(text) <= maxSummary {
		return text
	}
	half := (maxSummary - len(gap)) / 2
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}

// blamelessError records a failed call on a session that was not the fault of any message.
type blamelessError struct {
	text    string // the text of the error that the call returned
	address string // set if the call ran out of time waiting for the broker
	refused string // see refusedTarget
}

// note remembers err if no message is to blame for it, and returns it. The call's context must not have ended
// before the call started.
func (s *Session) note(address string, err error) error {
	switch {
	case err == nil:
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		s.lastBlameless.Store(&blamelessError{text: err.Error(), address: fmt.Sprintf("%q", address)})
	case IsRetryLater(err):
		s.lastBlameless.Store(&blamelessError{text: err.Error(), refused: refusedTarget(err)})
	}
	return err
}

// excuse marks err with RetryLater if it contains the text of the session's latest blameless error. That covers
// a bare time-out, which reveals nothing about its cause, and an application that formats errors with %v.
func (s *Session) excuse(err error) error {
	o := s.lastBlameless.Load()
	if o == nil || IsRetryLater(err) || errors.Is(err, ErrRejected) || !strings.Contains(err.Error(), o.text) {
		return err
	}
	if o.address != "" {
		err = whileSending(err, o.address)
	}
	return RetryLater(err)
}

func whileSending(err error, quotedAddress string) error {
	return fmt.Errorf("%w (while waiting to send to %s: it is full, or the cluster is unavailable)", err, quotedAddress)
}

var errReplyRefused = errors.New("oncemq: the reply address is refused")

// judge is excuse for the error of a message with that ReplyTo. A refusal of that address counts as a failure, unless
// the application has marked it. The sender chose the address, so waiting for it would let one caller stop a service.
func (s *Session) judge(err error, replyTo string) error {
	refused := refusedTarget(err)
	if o := s.lastBlameless.Load(); refused == "" && o != nil && strings.Contains(err.Error(), o.text) {
		refused = o.refused
	}
	if refused == "" || refused != replyTo || errors.Is(err, ErrRetryLater) || errors.Is(err, ErrRejected) {
		return s.excuse(err)
	}
	return mark(err, errReplyRefused)
}

// refusedTarget returns the forbidden or missing address to which err has refused a sender, or an empty string.
func refusedTarget(err error) string {
	refusal, ok := errors.AsType[*Error](err)
	if ok && (refusal.missing() || refusal.Condition == string(amqp.ErrCondUnauthorizedAccess)) {
		return refusal.target
	}
	return ""
}

// excuseShutdown marks err with RetryLater if it only reports that ctx was cancelled.
func excuseShutdown(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) && errors.Is(err, context.Canceled) && !errors.Is(err, ErrRejected) {
		return RetryLater(err)
	}
	return err
}
