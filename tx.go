package oncemq

import (
	"cmp"
	"context"
	"errors"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Tx is a transaction: its sends and settlements, on any number of queues, take effect atomically. Use it from one
// goroutine at a time.
type Tx struct {
	s            *Session
	inner        *client.Tx
	ended        bool // Commit or Rollback has returned a definite outcome
	commitCalled bool // Commit was called or, if xid is set, Prepare
	xid          XID
	job          *job  // set in a handler of Consume
	cause        error // the application's reason for the rollback; guarded by the driver's mu
	// postponed is set if its rollback has given the deliveries a delay.
	postponed bool

	undo *undoList // for the received messages that it sends on; guarded by the driver's mu
}

// undoList is a linked list, because a slice would keep programs from comparing values of Tx.
type undoList struct {
	undo    received.Undo
	earlier *undoList
}

func newTx(s *Session, inner *client.Tx) *Tx {
	tx := &Tx{s: s, inner: inner}
	s.d.mu.Lock()
	inner.OnRollback = tx.onRollback
	s.d.mu.Unlock()
	return tx
}

// ID returns the transaction's unique ID. Store it before Commit to be able to ask for the outcome after a crash.
func (tx *Tx) ID() TxID { return TxID(tx.inner.ID()) }

// Session returns the transaction's session.
func (tx *Tx) Session() *Session { return tx.s }

// Send sends m in the transaction. It waits only for link credit; if the broker refuses the message, Commit reports
// that. The caller may reuse m once Send returns. If Send returns an error, m is not part of the transaction. The error
// is ErrTxDone if the application has ended the transaction, and ErrRolledBack if it was rolled back for another
// reason.
//
// In a handler of [Consume], a message for a temporary address that is gone is dropped, and Send returns nil.
func (tx *Tx) Send(ctx context.Context, to *Sender, m *Message) error {
	m, end := tx.s.d.startSend(ctx, to.Address(), m)
	err := tx.sendMessage(ctx, to, m)
	end(err)
	return err
}

func (tx *Tx) sendMessage(ctx context.Context, to *Sender, m *Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if m == nil {
		return errNilMessage
	}
	if tx.job != nil {
		m = tx.job.d.noteTxSend(to, m)
	}
	if _, uses, _ := m.receivedID(); uses != nil {
		return tx.sendReceived(ctx, to, m)
	}
	payload, err := m.encode()
	if err != nil {
		return err
	}
	err = tx.sendTo(ctx, to, m.To, payload)
	return tx.s.note(to.Address(), err)
}

// sendReceived is Send for a message that has the ID of a received one. Only such a message needs the rules in
// identity.go, whose record of the send is undone if the send fails or the transaction rolls back.
func (tx *Tx) sendReceived(ctx context.Context, to *Sender, m *Message) error {
	payload, undo, err := m.encodeFor(to, tx.ID())
	if err != nil {
		return err
	}
	if err = tx.sendTo(ctx, to, m.To, payload); err != nil {
		undo.Do()
	} else if undo != nil {
		tx.s.d.mu.Lock()
		tx.undo = &undoList{undo, tx.undo}
		tx.s.d.mu.Unlock()
	}
	return tx.s.note(to.Address(), err)
}

func (tx *Tx) send(ctx context.Context, to *Sender, payload []byte) error {
	d := tx.s.d
	r := &Receipt{s: to}
	d.mu.Lock()
	x, err := tx.inner.Send(to.inner, payload)
	if err != nil {
		err = tx.explain(err)
		d.mu.Unlock()
		return err
	}
	r.send = x
	if x.Queued() {
		if x.Done() {
			err = publicError(x.Err())
		}
		d.dispatch()
		d.mu.Unlock()
		return err
	}
	queued := make(chan struct{})
	r.queued, r.done = queued, make(chan struct{})
	x.Data = r
	d.dispatch()
	d.mu.Unlock()
	return tx.waitQueued(ctx, x, queued)
}

// waitQueued waits until the send has credit. If ctx ends first, it withdraws the send.
func (tx *Tx) waitQueued(ctx context.Context, x *client.Send, queued chan struct{}) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	d := tx.s.d
	select {
	case <-queued:
		d.mu.Lock()
		defer d.mu.Unlock()
		if x.Done() {
			return tx.explain(x.Err())
		}
		return nil
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if tx.inner.WithdrawSend(x, ctx.Err()) {
		d.dispatch()
		return ctx.Err()
	}
	if x.Done() {
		return tx.explain(x.Err())
	}
	return nil
}

// explain converts ErrTxDone to a *TxError if the transaction was rolled back without the application asking
// for it. Called with mu held.
func (tx *Tx) explain(err error) error {
	if !errors.Is(err, client.ErrTxDone) || tx.ended {
		return publicError(err)
	}
	reason, ok := tx.inner.RolledBack()
	if !ok { // it is committing or committed, which Commit reports
		return err
	}
	return &TxError{ID: tx.ID(), Outcome: RolledBack, Err: publicError(reason)}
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
		if err := tx.inner.CheckOpen(); err != nil {
			return tx.explain(err)
		}
		return d.job.choose(state)
	}
	err := tx.inner.Settle(d.inner, state)
	if err != nil {
		return tx.explain(err)
	}
	dr.dispatch()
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

// commit implements Commit and, if xid is not empty, Prepare.
func (tx *Tx) commit(ctx context.Context, xid XID) error {
	if tx.commitCalled && xid != tx.xid { // the outcome would be that of the earlier, different request
		return ErrTxDone
	}
	tx.commitCalled, tx.xid = true, xid
	ctxErr := ctx.Err() // also the reason to report if the rollback completes before end looks at ctx
	ended, err := tx.end(ctx, func() {
		if ctxErr != nil {
			tx.cause = cmp.Or(tx.cause, excuseShutdown(ctx, ctxErr))
			tx.inner.Rollback() // withdraws a commit that has not been written yet
			return
		}
		if tx.job != nil {
			tx.job.enlist()
		}
		if xid != "" {
			tx.inner.Prepare(string(xid))
		} else {
			tx.inner.Commit()
		}
	})
	if err != nil {
		return err
	}
	if ended.outcome != client.TxCommitted && ended.outcome != client.TxPrepared {
		err = &TxError{ID: tx.ID(), Outcome: outcomeOf[ended.outcome], Err: cmp.Or(ended.reason, ctxErr)}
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
	ended, err := tx.end(ctx, tx.inner.Rollback)
	switch {
	case err != nil:
		return err
	case ended.outcome == client.TxRolledBack:
		return nil
	case ended.outcome == client.TxPrepared: // an earlier Prepare ended as Unknown, but had succeeded
		err := tx.s.d.decide(ctx, tx.xid, "rollback", RolledBack)
		tx.ended = !errors.Is(err, ErrOutcomeUnknown)
		return err
	}
	return &TxError{ID: tx.ID(), Outcome: outcomeOf[ended.outcome], Err: ended.reason}
}

// ending is how a transaction has ended, and why.
type ending struct {
	outcome client.TxOutcome
	reason  error
}

// end calls start to begin a commit or rollback, and waits for the outcome. If ctx ends first, it returns the
// outcome as far as it is known. Its only error is ErrTxDone.
func (tx *Tx) end(ctx context.Context, start func()) (ending, error) {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	d := tx.s.d
	d.mu.Lock()
	if tx.ended {
		d.mu.Unlock()
		return ending{}, ErrTxDone
	}
	start()
	w := waiterFor(&tx.inner.Op)
	d.dispatch()
	d.mu.Unlock()
	ctxErr := d.wait(ctx, w)
	d.mu.Lock()
	defer d.mu.Unlock()
	var outcome client.TxOutcome
	var reason error
	if ctxErr == nil {
		outcome, reason = tx.inner.Result()
	} else {
		if tx.commitCalled && tx.cause == nil {
			tx.cause = RetryLater(ctxErr) // the broker was too slow, not the application
		}
		outcome, reason = tx.inner.Abandon()
		if reason == nil {
			reason = ctxErr
		}
		d.dispatch()
	}
	tx.ended = outcome != client.TxUnknown
	if outcome == client.TxRolledBack {
		for l := tx.undo; l != nil; l = l.earlier {
			l.undo.Do()
		}
	}
	return ending{outcome, publicError(reason)}, nil
}

// outcomeOf converts the outcomes of package client.
var outcomeOf = [...]Outcome{client.TxUnknown: Unknown, client.TxCommitted: Committed, client.TxRolledBack: RolledBack}
