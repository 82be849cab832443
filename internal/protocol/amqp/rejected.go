package amqp

// Rejected is the outcome of a delivery that is invalid (3.4.3), and of a declare or discharge that failed.
type Rejected struct {
	// Error is the reason. It may be nil.
	Error *Error
}

func (*Rejected) deliveryState() {}

// AppendAMQP implements [message.Composite].
func (x *Rejected) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeRejected)
	w.errorField(x.Error)
	return w.Close()
}

func (x *Rejected) decode(r *reader) {
	l := r.OpenList("rejected", 1)
	x.Error = r.errorField(&l)
	r.CloseList(&l)
}
