package client

// Prepare is Commit, but that the broker keeps the transaction under xid, undecided, until a Query decides it (C15): the outcome is TxPrepared, or what
// somebody has made of it since. xid has 1 to 256 bytes.
func (tx *Tx) Prepare(xid string) {
	if tx.state == txOpen {
		tx.xid = xid
	}
	tx.Commit()
}
