package client

// abort rolls the transaction back because one of its operations has failed in the client.
func (tx *Tx) abort(err error) {
	if tx.opErr == nil {
		tx.opErr = err
	}
	if tx.state == txCommitting && !tx.withdrawDischarge() {
		return // Too late to withdraw the commit. The broker rolls it back if an operation is missing.
	}
	if tx.state == txOpen || tx.state == txCommitting {
		tx.startRollback(err)
	}
}

// Rollback starts the rollback. If a commit may already have been sent, it waits for the outcome of that commit
// instead, which may be TxCommitted (C10). As after Commit, the caller must call Result or Abandon.
func (tx *Tx) Rollback() {
	tx.waiters++
	tx.rollbackRequested = true
	tx.retryQuery()
	if tx.state == txOpen || tx.state == txCommitting && tx.withdrawDischarge() {
		tx.startRollback(nil)
	}
}

// startRollback rolls back a transaction for which no commit is in flight, so the outcome is already certain.
// The Op still ends only when the broker has confirmed the rollback or the connection is lost.
func (tx *Tx) startRollback(reason error) {
	tx.state, tx.reason = txRollingBack, reason
	tx.dropSends()
	if tx.declare == nil && !tx.declared {
		// The current node has never heard of the transaction, and an earlier node dropped its operations when
		// the connection ended.
		tx.decide(TxRolledBack, reason)
		return
	}
	tx.session.pump()
}

// finishEarly reports the rollback to the caller without waiting for the broker's confirmation.
func (tx *Tx) finishEarly() {
	tx.outcome = TxRolledBack
	tx.session.client.finish(&tx.Op, nil)
}

// dropSends ends the transaction's sends and removes them from their senders, so that they are not replayed.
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
