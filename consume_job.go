package oncemq

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// job is one message in a handler's hands.
//
// Its delivery joins the transaction only with the commit. Until then the handler can choose another outcome, a handler
// that sends nothing starts no transaction time-out, and a rollback leaves the worker free to return the message as the
// error demands.
type job struct {
	tx *Tx
	d  *Delivery

	// Guarded by the driver's mu while the handler runs.
	chosen   amqp.DeliveryState // the outcome that the handler chose, or nil
	cause    error              // what the handler passed to Delivery.Fail
	enlisted bool               // the delivery is part of the transaction, and shares its fate
	result   error              // of the latest Commit or Prepare

	firstRetry bool // this is the first time that the message must be retried later
}

func newJob(tx *Tx, d *Delivery) *job {
	j := &job{tx: tx, d: d}
	tx.job, d.job = j, j
	return j
}

// choose records the handler's outcome for the delivery. Called with mu held.
func (j *job) choose(state amqp.DeliveryState) error {
	if j.chosen != nil || j.enlisted {
		return ErrSettled
	}
	if err := j.d.core.Lost(); err != nil {
		return err
	}
	if !j.d.core.Unsettled() {
		return ErrSettled
	}
	j.chosen = state
	return nil
}

// fail is Delivery.Fail inside a handler, which has the same effect as returning cause.
func (j *job) fail(cause error) (err error) {
	cause = j.tx.s.blame(cause)
	j.tx.s.d.do(func() {
		if err = j.choose(failureOf(cause).Outcome()); err == nil {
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

// enlist adds the delivery to a transaction that is about to be committed. If that commit is bound to fail, the
// delivery stays out. Called with mu held.
func (j *job) enlist() {
	tx := j.tx.core
	if j.enlisted || !tx.Open() || tx.Doomed() != nil {
		return
	}
	state := j.chosen
	if state == nil {
		state = &amqp.Accepted{}
	}
	if err := tx.Settle(j.d.core, state); err != nil {
		tx.Spoil(cmp.Or(j.d.core.Lost(), err))
		return
	}
	j.enlisted = true
}

// commitPatience is how long one call of Commit may wait. It is longer than the broker reserves deliveries, so that
// finished work is not rolled back while it could still be committed.
const commitPatience = 2 * time.Minute

var errHandlerRolledBack = errors.New("oncemq: the handler rolled its transaction back")

// commit commits the job if its handler succeeded, and returns the job's error. With more, it asks for the worker's
// next message too.
func (j *job) commit(ctx context.Context, result error, more bool) error {
	tx := j.tx
	tx.s.d.do(func() {
		result = cmp.Or(result, j.cause)
		switch {
		case tx.asked:
		case tx.ended:
			result = cmp.Or(result, tx.cause, errHandlerRolledBack)
		case more && result == nil:
			tx.core.Next = j.d.r.core
		}
	})
	if !tx.asked && result != nil {
		return result
	}
	for !tx.ended {
		limited, cancel := context.WithTimeout(ctx, commitPatience)
		err := tx.commit(limited, tx.xid)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			break
		}
	}
	if errors.Is(j.result, context.DeadlineExceeded) || errors.Is(j.result, context.Canceled) {
		return cmp.Or(result, RetryLater(j.result))
	}
	return cmp.Or(result, j.result)
}

// outcome is how the delivery goes back after err, if it is not part of the transaction.
func (j *job) outcome(err error) amqp.DeliveryState {
	if _, accepted := j.chosen.(*amqp.Accepted); j.chosen != nil && !accepted && !IsRetryLater(err) {
		return j.chosen
	}
	return failureOf(err).Outcome()
}

// retriesLater reports whether the message comes back after err without a failure, so that the worker must back off.
func (j *job) retriesLater(err error) (later bool) {
	j.tx.s.d.do(func() { _, later = j.outcome(err).(*amqp.Released) })
	return later
}

// giveBack rolls back a job that failed with err, and returns its message. Neither step can fail in a way that needs
// more than the report of err: a delivery that is not settled goes back when the receiver closes.
func (j *job) giveBack(ctx context.Context, err error) {
	if !j.tx.asked {
		_ = j.tx.Rollback(ctx)
	}
	var state amqp.DeliveryState
	j.tx.s.d.do(func() {
		if !j.enlisted {
			state = j.outcome(err)
		}
	})
	if state != nil {
		_ = settle(ctx, j.tx.s.d, j.d.core, state)
	}
}
