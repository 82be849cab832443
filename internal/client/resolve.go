package client

import (
	"errors"
	"fmt"
)

// onDisconnect handles the loss of the connection. The node had collected the transaction's operations only in
// memory, so they are lost too. By default the transaction is declared (started) again and replayed on the next
// connection. If its commit (the discharge) was already applied, the broker answers that declare with the
// outcome.
func (tx *Tx) onDisconnect() {
	if tx.discharge != nil && tx.discharge.Written() && tx.state == txCommitting {
		tx.commitSent = true
	}
	tx.declare = nil
	tx.discharge = nil
	tx.declared = false
	tx.interrupted, tx.settlesSent = true, 0
	switch {
	case tx.state == txRollingBack:
		tx.decide(TxRolledBack, tx.reason)
	case tx.session.RollbackOnFailover && !tx.commitSent:
		tx.decide(TxRolledBack, errFailover) // its commit was not sent, so it cannot have committed
	case tx.session.RollbackOnFailover:
		tx.dropSends() // replay nothing; the next declare only asks for the outcome
	}
}

// errFailover is the rollback reason when a session with RollbackOnFailover loses its connection.
var errFailover error = &RollbackError{
	err: errors.New("oncemq: the connection was lost, and the session's OnFailover is Rollback"),
}

// expire ends the transaction because its session is gone: the session has failed, or the broker has dropped it
// while the client was disconnected. If no commit was sent, the transaction is rolled back. Otherwise the
// client queries the outcome, because it must not guess (rule C5 in internal/rules.md).
func (tx *Tx) expire(cause error) {
	tx.removeFromSession()
	switch {
	case tx.state == txResolving:
	case !tx.commitSent:
		tx.decide(TxRolledBack, cause)
	default:
		// Queries have a session of their own, so they work even if this one failed. If the client is closed,
		// the query fails and the outcome is unknown.
		tx.resolve()
	}
}

// resolve stops all work on a transaction whose commit got no usable answer, and queries the outcome by the
// transaction's ID instead.
func (tx *Tx) resolve() {
	tx.state = txResolving
	tx.discharge, tx.declare = nil, nil
	tx.dropSends()
	for _, d := range tx.enlisted {
		d.markDone()
	}
	tx.enlisted, tx.settlesSent = nil, 0
	tx.queryOutcome()
}

// retryQuery queries the outcome again if the transaction ended as unknown, so that a second Commit or Rollback
// gets the real outcome (C10). It does nothing if the broker's record has expired, because that is final.
func (tx *Tx) retryQuery() {
	if tx.state != txDecided || tx.outcome != TxUnknown || errors.Is(tx.reason, ErrExpired) {
		return
	}
	tx.Op = Op{}
	tx.state = txResolving
	tx.reason = nil
	tx.queryOutcome()
}

// queryOutcome asks the broker's address $oncemq.outcome for the outcome, and ends the transaction with the
// answer. The broker first rolls back a transaction that is still undecided, so that a late commit cannot
// contradict the answer.
func (tx *Tx) queryOutcome() {
	q := &Query{ID: tx.id, Decide: true}
	q.then = func() {
		switch {
		case q.err != nil:
			tx.decide(TxUnknown, q.err)
		case q.State == "committed":
			tx.decide(TxCommitted, nil)
		case q.State == "rolled-back":
			tx.decide(TxRolledBack, reasonError(q.Reason))
		case q.State == "prepared":
			tx.decide(TxPrepared, nil)
		case q.State == "expired":
			tx.decide(TxUnknown, ErrExpired)
		default:
			tx.decide(TxUnknown, fmt.Errorf("%w: outcome %q", ErrBadReply, q.State))
		}
	}
	tx.session.client.StartQuery(q)
}

// reasonError converts the broker's reason for a rollback to an error. It returns nil if reason is empty.
func reasonError(reason string) error {
	if reason == "" {
		return nil
	}
	return &RollbackError{Reason: reason, err: errors.New("oncemq: " + reason)}
}
