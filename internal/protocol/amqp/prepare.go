package amqp

import "github.com/oncemq/oncemq/internal/message"

// Prepare is the body of a message to the coordinator that prepares a transaction for two-phase commit (C15).
// It is an OncemQ extension, and has only the symbolic descriptor oncemq:prepare:list.
type Prepare struct {
	// TxnID identifies the transaction, and XID is the name to prepare it under. Both are mandatory, and alias
	// the decoded bytes.
	TxnID, XID []byte
}

// AppendAMQP implements [message.Composite].
func (x *Prepare) AppendAMQP(dst []byte) []byte {
	w := message.NewSymbolicListWriter(dst, symPrepare)
	w.NeedBin(x.TxnID)
	w.NeedBin(x.XID)
	return w.Close()
}

func (x *Prepare) decode(r *reader) {
	l := r.OpenList("prepare", 2)
	x.TxnID = r.NeedBin(&l, "txn-id")
	x.XID = r.NeedBin(&l, "xid")
	r.CloseList(&l)
}
