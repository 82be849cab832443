package amqp

// Discharge is the body of a message to the coordinator that ends a transaction (4.5.3).
type Discharge struct {
	// TxnID identifies the transaction. It is mandatory, and aliases the decoded bytes.
	TxnID []byte
	// Fail asks for a rollback.
	Fail bool
}

// AppendAMQP implements [message.Composite].
func (x *Discharge) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeDischarge)
	w.NeedBin(x.TxnID)
	// The specification has no default for fail, so it is always written.
	w.Bool(x.Fail)
	return w.Close()
}

func (x *Discharge) decode(r *reader) {
	l := r.OpenList("discharge", 2)
	x.TxnID = r.NeedBin(&l, "txn-id")
	x.Fail = r.BoolOr(&l, "fail", false)
	r.CloseList(&l)
}
