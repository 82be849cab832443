package amqp

// TransactionalState binds a transfer or an outcome to a transaction (4.5.6).
type TransactionalState struct {
	// TxnID identifies the transaction. It is mandatory, and aliases the decoded bytes.
	TxnID []byte
	// Outcome takes effect at the commit. It is nil in transfers.
	Outcome DeliveryState
}

func (*TransactionalState) deliveryState() {}

// AppendAMQP implements [message.Composite].
func (x *TransactionalState) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeTransactionalState)
	w.NeedBin(x.TxnID)
	w.state(x.Outcome)
	return w.Close()
}

func (x *TransactionalState) decode(r *reader) {
	l := r.OpenList("transactional-state", 2)
	x.TxnID = r.NeedBin(&l, "txn-id")
	x.Outcome = r.outcome(&l, "outcome")
	r.CloseList(&l)
}
