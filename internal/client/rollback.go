package client

// abort rolls the transaction back because one of its operations has failed in the client. It does nothing more
// than record err if the commit has already been written.
func (tx *Tx) abort(err error) {
	if tx.opErr == nil {
		tx.opErr = err
	}
	if tx.state == txCommitting && !tx.withdrawDischarge() {
		return // The commit states its number of operations, so the broker rolls back if one is missing.
	}
	if tx.state == txOpen || tx.state == txCommitting {
		tx.startRollback(err)
	}
}

// Rollback starts the rollback. If a commit may already have been sent, it waits for the outcome of that commit
// instead, which may be TxCommitted (rule C10 in internal/rules.md). As after Commit, the caller must
// call Result or Abandon.
func (tx *Tx) Rollback() {
	tx.waiters++
	tx.rollbackRequested = true
	tx.retryQuery()
	if tx.state == txOpen || (tx.state == txCommitting && tx.withdrawDischarge()) {
		tx.startRollback(nil)
	}
}

// startRollback rolls back a transaction for which no commit is in flight, so the outcome is already certain.
// The Op still ends only when the broker has confirmed the rollback or the connection is lost.
func (tx *Tx) startRollback(reason error) {
	tx.state, tx.reason = txRollingBack, reason
	tx.rewind()
	tx.dropSends()
	if tx.declare == nil && !tx.declared {
		// The transaction was never declared (started) on the current node, and an earlier node dropped its
		// operations when the connection ended. So there is nothing to tell the broker.
		tx.decide(TxRolledBack, reason)
		return
	}
	tx.session.pump()
}

// finishEarly reports the rollback to the caller without waiting for the broker's confirmation. That is safe
// because no commit is in flight. The transaction stays in its session until the confirmation arrives.
func (tx *Tx) finishEarly() {
	tx.outcome = TxRolledBack
	tx.session.client.finish(&tx.Op, nil)
}

// dropSends ends the transaction's sends and removes them from their senders, so that they are not replayed. It
// emits no event Finished for them, only Queued for those that were still waiting for credit.
func (tx *Tx) dropSends() {
	if tx.operations == 0 {
		return
	}
	for _, snd := range tx.session.senders {
		for x := snd.first; x != nil; {
			next := x.next
			if x.tx == tx {
				x.Op.done, x.Op.err = true, ErrTxDone
				if !x.transmitted {
					tx.session.client.notifyQueued(x)
				}
				snd.unlink(x)
			}
			x = next
		}
	}
}
