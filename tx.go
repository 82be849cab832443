package oncemq

import (
	"cmp"
	"context"
	"errors"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Tx is a transaction: its sends and settlements, on any number of queues, take effect atomically. Use it from one
// goroutine at a time.
type Tx struct {
	s     *Session
	core  *client.Tx
	ended bool // Commit or Rollback gave a definite result
	asked bool // Commit was called, or Prepare with xid
	xid   XID
	job   *job  // set in a handler of Consume
	cause error // why it is being rolled back, if the core does not know; guarded by the driver's mu
}

func newTx(s *Session, core *client.Tx) *Tx {
	tx := &Tx{s: s, core: core}
	s.d.mu.Lock()
	core.OnRollback = tx.onRollback
	s.d.mu.Unlock()
	return tx
}

// ID returns the transaction's unique ID. Store it before Commit to be able to ask for the outcome after a crash.
func (tx *Tx) ID() TxID { return TxID(tx.core.ID()) }

// Session returns the transaction's session.
func (tx *Tx) Session() *Session { return tx.s }

// Send sends m in the transaction. It waits only for link credit; if the broker refuses the message, Commit reports
// that. The caller may reuse m once Send returns. If Send returns an error, m is not part of the transaction. The error
// is ErrTxDone if the application has ended the transaction, and ErrRolledBack if it was rolled back for another
// reason.
func (tx *Tx) Send(ctx context.Context, to *Sender, m *Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	payload, err := m.encode()
	if err != nil {
		return err
	}
	return tx.s.note(to.Address(), tx.send(ctx, to, payload))
}

func (tx *Tx) send(ctx context.Context, to *Sender, payload []byte) error {
	d := tx.s.d
	r := &Receipt{s: to}
	d.mu.Lock()
	x, err := tx.core.Send(to.core, payload)
	if err != nil {
		err = tx.why(err)
		d.mu.Unlock()
		return err
	}
	r.x = x
	if x.Queued() {
		if x.Done() {
			err = public(x.Err())
		}
		d.after()
		d.mu.Unlock()
		return err
	}
	queued := make(chan struct{})
	r.queued, r.done = queued, make(chan struct{})
	x.Data = r
	d.after()
	d.mu.Unlock()
	return tx.waitQueued(ctx, x, queued)
}

// waitQueued waits for credit; when ctx ends first the send is taken back.
func (tx *Tx) waitQueued(ctx context.Context, x *client.Send, queued chan struct{}) error {
	ctx, cancel := bounded(ctx)
	defer cancel()
	d := tx.s.d
	select {
	case <-queued:
		d.mu.Lock()
		defer d.mu.Unlock()
		if x.Done() {
			return tx.why(x.Err())
		}
		return nil
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if tx.core.WithdrawSend(x, ctx.Err()) {
		d.after()
		return ctx.Err()
	}
	if x.Done() {
		return tx.why(x.Err())
	}
	return nil
}

// why makes ErrTxDone of the core a *TxError where the application hasn't ended the transaction itself. Called with mu held.
func (tx *Tx) why(err error) error {
	if !errors.Is(err, client.ErrTxDone) || tx.ended {
		return public(err)
	}
	reason, ok := tx.core.RolledBack()
	if !ok { // committing, or committed: Commit says which
		return err
	}
	return &TxError{ID: tx.ID(), Outcome: RolledBack, Err: public(reason)}
}

// Accept consumes d when the transaction commits. It never blocks. It returns ErrTxDone or ErrRolledBack as Send does,
// or ErrDeliveryLost, ErrSettled or ErrForeign.
func (tx *Tx) Accept(d *Delivery) error { return tx.settle(d, &amqp.Accepted{}) }

// Reject dead-letters d when the transaction commits. It returns the same errors as Accept.
func (tx *Tx) Reject(d *Delivery, reason string) error { return tx.settle(d, rejected(reason)) }

// Release returns d to its original position in the queue when the transaction commits, without counting a failure. It
// returns the same errors as Accept.
func (tx *Tx) Release(d *Delivery) error { return tx.settle(d, &amqp.Released{}) }

// Modify returns d to its queue with the changes in m when the transaction commits. It returns the same errors as
// Accept.
func (tx *Tx) Modify(d *Delivery, m Modification) error {
	state, err := m.state()
	if err != nil {
		return err
	}
	return tx.settle(d, state)
}

func (tx *Tx) settle(d *Delivery, state amqp.DeliveryState) error {
	dr := tx.s.d
	dr.mu.Lock()
	defer dr.mu.Unlock()
	if d.job != nil {
		if d.job != tx.job {
			return ErrSettled
		}
		if err := tx.core.Ended(); err != nil {
			return tx.why(err)
		}
		return d.job.choose(state)
	}
	err := tx.core.Settle(d.core, state)
	if err != nil {
		return tx.why(err)
	}
	dr.after()
	return nil
}

// Commit commits the transaction and returns nil if it is committed. Otherwise it returns a *TxError whose Outcome is:
//   - RolledBack if ctx had already ended, if anything failed before the commit was sent, or if the broker rolled the
//     transaction back. It is safe to repeat the work in a new transaction.
//   - Unknown if the commit was sent but no node replied before ctx ended (30 s if ctx has no deadline). Call Commit or
//     Rollback again to learn the outcome, or pass the ID to Client.Outcome.
//
// Once the outcome is known, further calls return ErrTxDone.
func (tx *Tx) Commit(ctx context.Context) error { return tx.commit(ctx, "") }

// commit is Commit or, with an xid, Prepare.
func (tx *Tx) commit(ctx context.Context, xid XID) error {
	if tx.asked && xid != tx.xid { // the answer would be to the other question
		return ErrTxDone
	}
	tx.asked, tx.xid = true, xid
	over := ctx.Err() // the reason too, where the rollback is answered before end looks at ctx
	outcome, reason, err := tx.end(ctx, func() {
		if over != nil {
			tx.cause = cmp.Or(tx.cause, excuseShutdown(ctx, over))
			tx.core.Rollback() // takes back what was on no wire
			return
		}
		if tx.job != nil {
			tx.job.enlist()
		}
		if xid != "" {
			tx.core.Prepare(string(xid))
		} else {
			tx.core.Commit()
		}
	})
	if err != nil {
		return err
	}
	if outcome != client.TxCommitted && outcome != client.TxPrepared {
		err = &TxError{ID: tx.ID(), Outcome: outcomeOf[outcome], Err: cmp.Or(reason, over)}
	}
	if tx.job != nil {
		tx.job.result = err
	}
	return err
}

// Rollback discards the transaction. Deliveries settled in it are redelivered, with a failure counted; use Fail if they
// are not to blame. Rollback returns ErrTxDone if the transaction has already ended, so it is safe to defer.
//
// After a Commit with an Unknown outcome, Rollback first resolves the outcome. It returns nil only if the transaction
// is rolled back, and otherwise a *TxError with Outcome Committed or Unknown.
func (tx *Tx) Rollback(ctx context.Context) error {
	outcome, reason, err := tx.end(ctx, tx.core.Rollback)
	switch {
	case err != nil:
		return err
	case outcome == client.TxRolledBack:
		return nil
	case outcome == client.TxPrepared: // by a Prepare that ended Unknown
		err := tx.s.d.decide(ctx, tx.xid, "rollback", RolledBack)
		tx.ended = !errors.Is(err, ErrOutcomeUnknown)
		return err
	}
	return &TxError{ID: tx.ID(), Outcome: outcomeOf[outcome], Err: reason}
}

// end begins an end and waits for the outcome; when ctx ends first it gives what is known.
func (tx *Tx) end(ctx context.Context, begin func()) (client.TxOutcome, error, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	d := tx.s.d
	d.mu.Lock()
	if tx.ended {
		d.mu.Unlock()
		return client.TxUnknown, nil, ErrTxDone
	}
	begin()
	w, ok := tx.core.Data.(*waiter)
	if !ok {
		w = newWaiter()
		if tx.core.Done() {
			w.finished()
		} else {
			tx.core.Data = w
		}
	}
	d.after()
	d.mu.Unlock()
	late := d.wait(ctx, w)
	d.mu.Lock()
	defer d.mu.Unlock()
	var outcome client.TxOutcome
	var reason error
	if late == nil {
		outcome, reason = tx.core.Result()
	} else {
		if tx.asked && tx.cause == nil {
			tx.cause = RetryLater(late) // the broker was too slow, not the application
		}
		outcome, reason = tx.core.Abandon()
		if reason == nil {
			reason = late
		}
		d.after()
	}
	tx.ended = outcome != client.TxUnknown
	return outcome, public(reason), nil
}

// outcomeOf translates the core's outcomes.
var outcomeOf = [...]Outcome{client.TxUnknown: Unknown, client.TxCommitted: Committed, client.TxRolledBack: RolledBack}
