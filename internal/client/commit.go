package client

import (
	"errors"
	"slices"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Commit starts the commit. The transaction's Op ends when the outcome is known or cannot be learned. The
// caller must then call Result, or Abandon if it stops waiting earlier. If one of the transaction's operations
// has failed, Commit rolls back instead.
//
// A repeated call refers to the same commit. It waits for that commit, or queries its outcome again if that was
// unknown.
func (tx *Tx) Commit() {
	tx.waiters++
	tx.commitRequested = true
	if tx.state != txOpen {
		tx.rollbackRequested = false
		tx.retryQuery()
		return
	}
	if tx.opErr != nil {
		tx.startRollback(tx.opErr)
		return
	}
	tx.state = txCommitting
	for _, d := range tx.enlisted {
		if goesBack(d.outcome) {
			d.rewind()
		}
	}
	tx.session.pump()
}

// Prepare is the first phase of a two-phase commit. It is like Commit, but the broker keeps the transaction
// undecided under the name xid until a Query decides it (rule C15 in internal/rules.md). The outcome is
// TxPrepared, or the final outcome if the transaction has been decided in the meantime. xid must be 1 to 256
// bytes long.
func (tx *Tx) Prepare(xid string) {
	if tx.state == txOpen {
		tx.xid = xid
	}
	tx.Commit()
}

// withdrawDischarge cancels the pending commit (a discharge, in AMQP's terms), and reports whether it
// succeeded. It fails if the commit may already have been written to a socket.
func (tx *Tx) withdrawDischarge() bool {
	if tx.commitSent {
		return false
	}
	if tx.discharge != nil && !tx.discharge.Abort() {
		return false
	}
	tx.discharge = nil
	return true
}

// Abandon is called instead of Result when a caller of Commit or Rollback stops waiting. It returns the outcome
// as far as it is known. A commit that is still queued is withdrawn, so its outcome is TxRolledBack. If the
// commit may have been written, the outcome is TxUnknown, and the client keeps trying to learn it.
func (tx *Tx) Abandon() (TxOutcome, error) {
	tx.waiters--
	if tx.state == txCommitting && tx.withdrawDischarge() {
		tx.startRollback(nil)
	}
	if tx.state == txRollingBack {
		tx.finishEarly()
	}
	if tx.outcome == TxUnknown {
		tx.rewind()
	} else {
		tx.MarkReported()
	}
	return tx.outcome, tx.reason
}

// Result is called by a caller of Commit or Rollback once the transaction's Op has ended. It returns the
// outcome and, if the transaction was not committed, the reason.
func (tx *Tx) Result() (TxOutcome, error) {
	tx.waiters--
	if tx.outcome != TxUnknown {
		tx.MarkReported()
	}
	return tx.outcome, tx.reason
}

// MarkReported records that a caller has received the definite outcome. The broker keeps each outcome until the
// session acknowledges it, which the session may now do (C2).
func (tx *Tx) MarkReported() {
	if !tx.reported {
		tx.reported = true
		if tx.inCurrentSession() {
			tx.session.acks.markReported(tx.number)
		}
	}
}

// inCurrentSession reports whether the session still has the ID under which the transaction began, which is the
// first 16 bytes of the transaction's ID. A session that the broker has forgotten is reopened with a new ID.
func (tx *Tx) inCurrentSession() bool { return SessionID(tx.id[:16]) == tx.session.id }

// decide ends the transaction with the given outcome, and ends its Op. It drops the transaction's sends. The
// deliveries that were settled in it return to their queues after a rollback, and are forgotten otherwise.
// TxCommitted and TxRolledBack are final. After TxUnknown, retryQuery can try again.
func (tx *Tx) decide(outcome TxOutcome, reason error) {
	if tx.state == txDecided {
		return
	}
	s := tx.session
	tx.state = txDecided
	if !tx.done { // otherwise finishEarly has already reported a rollback
		tx.outcome = outcome
		switch {
		case outcome == TxCommitted, outcome == TxPrepared:
			tx.reason = nil
		case tx.reason == nil || reason != nil:
			tx.reason = reason
		}
	}
	tx.dropSends()
	if outcome == TxRolledBack || outcome == TxUnknown {
		tx.rewind()
	}
	var failure amqp.Failure
	if outcome == TxRolledBack && len(tx.enlisted) > 0 {
		failure = tx.failure()
	}
	for _, d := range tx.enlisted {
		if outcome == TxRolledBack {
			d.failure = failure
			d.returnToQueue()
		} else {
			d.markDone()
		}
	}
	tx.enlisted, tx.settlesSent = nil, 0
	tx.removeFromSession()
	switch {
	case tx.reported:
	case outcome == TxUnknown || (tx.waiters == 0 && tx.everDeclared):
		// No caller has received a definite outcome, so withhold the acknowledgement. Otherwise the broker
		// would forget the outcome, and answer a later query with "expired" [2.3].
		if tx.inCurrentSession() && !errors.Is(reason, ErrExpired) {
			s.acks.add(tx.number)
		}
	default: // a waiting caller is about to receive the outcome, or the broker never heard of the transaction
		tx.reported = true
	}
	s.dirty = true
	s.client.finish(&tx.Op, nil)
}

// removeFromSession removes the transaction from its session's list of undecided transactions.
func (tx *Tx) removeFromSession() {
	s := tx.session
	s.txs = slices.DeleteFunc(s.txs, func(other *Tx) bool { return other == tx })
}

// RolledBack reports, without waiting, whether the transaction is known to be rolled back, and why. That
// includes a rollback that the broker has not confirmed yet. A completed rollback is marked as reported.
func (tx *Tx) RolledBack() (reason error, ok bool) {
	switch {
	case tx.state == txRollingBack:
		return tx.reason, true
	case tx.outcome == TxRolledBack:
		tx.MarkReported()
		return tx.reason, true
	}
	return nil, false
}
