package amqp

// Declare is the body of a message to the coordinator that begins a transaction (4.5.2).
type Declare struct {
	// GlobalID is nil, or the global transaction to join. OncemQ does not support that.
	GlobalID any
}

// AppendAMQP implements [message.Composite].
func (x *Declare) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeDeclare)
	w.Any(x.GlobalID)
	return w.Close()
}

func (x *Declare) decode(r *reader) {
	l := r.OpenList("declare", 1)
	x.GlobalID = r.Any(&l, "global-id")
	r.CloseList(&l)
}

// Declared is the outcome of a Declare (4.5.5).
type Declared struct {
	// TxnID identifies the transaction in at most 32 bytes. It is mandatory, and aliases the decoded bytes.
	TxnID []byte
}

func (*Declared) deliveryState() {}

// AppendAMQP implements [message.Composite].
func (x *Declared) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeDeclared)
	w.NeedBin(x.TxnID)
	return w.Close()
}

func (x *Declared) decode(r *reader) {
	l := r.OpenList("declared", 1)
	x.TxnID = r.NeedBin(&l, "txn-id")
	r.CloseList(&l)
}
