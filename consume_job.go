package oncemq

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// job is one message that a handler is processing, or a part of a batch.
//
// Its delivery joins the transaction only at the commit. Until then the handler can choose another outcome, a
// handler that sends nothing starts no transaction time-out, and after a rollback the worker can still return
// the message in the way that the error calls for.
type job struct {
	tx   *Tx
	d    *Delivery
	opts *ConsumeOptions
	// part begins with d. isLast is set if no other part of its batch waits.
	part   []*Delivery
	isLast bool
	// stopErr returns an error once the worker is to take no more messages.
	stopErr func() error

	// Guarded by the driver's mu while the handler runs.
	chosen   amqp.DeliveryState // the outcome that the handler chose, or nil
	cause    error              // what the handler passed to Delivery.Fail
	enlisted bool               // the delivery is part of the transaction, and shares its fate
	result   error              // the result of the latest Commit or Prepare
	askedAt  time.Time          // when askNext asked for a message

	// overrun gets the error of a service's handler that has outlasted its time limit; see watch.takeAway.
	overrun           chan error
	hasClosedReceiver bool // after such an error
	committed         bool // set once the handler has returned and the transaction is committed or prepared
}

func newJob(stop context.Context, tx *Tx, part []*Delivery, opts *ConsumeOptions) *job {
	j := &job{tx: tx, d: part[0], part: part, opts: opts, stopErr: stop.Err}
	if opts.forService {
		j.overrun = make(chan error, 1)
	}
	tx.job, j.d.job = j, j
	return j
}

// maxBackoff returns the longest pause for the message. j is nil outside Consume.
func (j *job) maxBackoff() time.Duration {
	if j == nil {
		return defaultMaxBackoff
	}
	return j.opts.MaxBackoff
}

func (j *job) repliesTo(address string) bool { return address != "" && address == j.d.replyTo }

// mayLeaveCaller reports whether the workers can go on without the message's caller, if that stalls. The requests of a
// temporary address are then rejected, and others are bypassed.
func (j *job) mayLeaveCaller() bool {
	return j.d.replyTo != "" && (j.opts.handlers > 1 || temporaryID.MatchString(j.d.replyTo))
}

func (j *job) isReplyHeld() (held bool) {
	j.tx.s.d.do(func() { held = j.tx.s.inner.IsHeld(j.d.replyTo) })
	return held
}

// replyError returns err, or a full reply address if that is its cause. A handler's own time-out does not say so.
func (j *job) replyError(err error) error {
	if IsRetryLater(err) && j.isReplyHeld() {
		return errFull(j.d.replyTo)
	}
	return err
}

// choose records the handler's outcome for the delivery. Called with mu held.
func (j *job) choose(state amqp.DeliveryState) error {
	if j.chosen != nil || j.enlisted {
		return ErrSettled
	}
	if err := j.d.inner.Lost(); err != nil {
		return err
	}
	if !j.d.inner.Unsettled() {
		return ErrSettled
	}
	j.chosen = state
	return nil
}

// fail is Delivery.Fail inside a handler, which has the same effect as returning cause.
func (j *job) fail(cause error) (err error) {
	cause = j.tx.s.judge(cause, j.d.replyTo)
	j.tx.s.d.do(func() {
		if err = j.choose(j.d.outcomeOf(cause)); err == nil {
			j.cause = cause
		}
	})
	return err
}

// returns reports whether the handler has chosen to put the message back into its queue.
func (j *job) returns() (back bool) {
	j.tx.s.d.do(func() {
		switch j.chosen.(type) {
		case *amqp.Released, *amqp.Modified:
			back = true
		}
	})
	return back
}

// askNext asks for a service's next message while the database commits, so that message waits for a commit, but never
// for a handler. It goes back if the job fails or its commit is slow. A single worker does not ask yet, so that nothing
// in its queue can pass a message whose commit fails.
func (j *job) askNext() {
	j.tx.s.d.do(func() {
		if j.opts.handlers > 1 && j.isLast && j.mayOverlap() {
			j.askedAt = time.Now()
			j.d.r.inner.AskAhead()
		}
	})
}

// mayOverlap reports whether the worker may get its next message before this job has ended. Called with mu held.
func (j *job) mayOverlap() bool {
	return j.opts.forService && j.stopErr() == nil && j.d.inner.Unsettled() && j.d.uses.Owed() == nil
}

// enlist adds the delivery to a transaction that is about to be committed. If that commit is bound to fail, the
// delivery stays out. Called with mu held.
func (j *job) enlist() {
	tx := j.tx.inner
	if j.enlisted || !tx.Open() || tx.Doomed() != nil {
		return
	}
	state := j.chosen
	if state == nil {
		state = &amqp.Accepted{}
	}
	if owed := j.d.uses.Owed(); owed != nil { // the handler itself commits
		state = j.d.outcomeOf(owed)
	}
	if err := tx.Settle(j.d.inner, state); err != nil {
		tx.Abort(cmp.Or(j.d.inner.Lost(), err))
		return
	}
	j.enlisted = true
	for _, other := range j.part[1:] {
		_ = tx.Settle(other.inner, &amqp.Accepted{}) // the inbox skips one that is lost, when it comes again
	}
}

// commitTimeout is how long one call of Commit may wait. It is longer than the broker reserves deliveries, so
// that finished work is not rolled back while it could still be committed.
const commitTimeout = 2 * time.Minute

var errHandlerRolledBack = errors.New("oncemq: the handler rolled its transaction back")

// commit commits the job if its handler succeeded, and returns the job's error. If more is set, it also
// requests the worker's next message.
func (j *job) commit(ctx context.Context, result error, more bool) error {
	tx := j.tx
	tx.s.d.do(func() {
		result = cmp.Or(result, j.cause, j.d.uses.Owed())
		switch {
		case tx.commitCalled:
		case tx.ended:
			result = cmp.Or(result, tx.cause, errHandlerRolledBack)
		case more && result == nil:
			tx.inner.Next = j.d.r.inner
		}
	})
	if !tx.commitCalled && result != nil {
		return result
	}
	for !tx.ended {
		limited, cancel := context.WithTimeout(ctx, commitTimeout)
		err := tx.commit(limited, tx.xid)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			break
		}
	}
	j.committed = tx.ended && j.result == nil
	if result != nil && errors.Is(j.result, ErrOutcomeUnknown) {
		return withCause(result, j.result) // the handler's error alone would read as a rollback
	}
	if errors.Is(j.result, context.DeadlineExceeded) || errors.Is(j.result, context.Canceled) {
		return cmp.Or(result, RetryLater(j.result))
	}
	return cmp.Or(result, j.result)
}

// outcome returns how the delivery goes back after err, if it is not part of the transaction.
func (j *job) outcome(err error) amqp.DeliveryState {
	if _, accepted := j.chosen.(*amqp.Accepted); j.chosen != nil && !accepted && !IsRetryLater(err) {
		return j.chosen
	}
	return j.d.outcomeOf(err)
}

// retriesLater reports whether the message comes back after err without a failure, so that the worker must back off.
func (j *job) retriesLater(err error) (later bool) {
	j.tx.s.d.do(func() {
		_, later = j.outcome(err).(*amqp.Released)
		later = later || IsRetryLater(j.cause)
	})
	return later || IsRetryLater(err)
}

// waitsInBroker reports whether giveBack leaves the pause after err to the broker. It cannot after a refused commit,
// which has returned the message.
func (j *job) waitsInBroker(err error) (waits bool) {
	j.tx.s.d.do(func() { waits = !j.enlisted && j.d.inner.Unsettled() })
	return waits && j.d.waitsInBroker(err)
}

// giveBack rolls back a job that failed with err, and returns its message to the queue. It ignores errors,
// because a delivery that stays unsettled goes back when the receiver closes.
func (j *job) giveBack(ctx context.Context, err error) {
	if !j.tx.commitCalled {
		_ = j.tx.Rollback(ctx)
	}
	var state amqp.DeliveryState
	j.tx.s.d.do(func() {
		if !j.enlisted {
			j.returnOthers(err)
			state = j.outcome(err)
		}
	})
	if state != nil {
		_ = settle(ctx, j.tx.s.d, j.d.inner, state)
	}
}

// returnOthers returns all messages but the first after err. One that gets a reason comes again alone. Called with mu
// held.
func (j *job) returnOthers(err error) {
	failure := amqp.Failure{Action: amqp.FailureRelease}
	if scope, _ := received.ScopeOf(err); scope == received.EachMessage {
		failure = failureOf(err, 0)
	}
	for _, other := range j.part[1:] {
		other.inner.Settle(failure.Outcome())
	}
}
