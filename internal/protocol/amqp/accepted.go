package amqp

// Accepted is the outcome of a delivery that the receiver has processed (3.4.2), and of a successful discharge.
type Accepted struct{}

func (*Accepted) deliveryState() {}

// AppendAMQP implements [message.Composite].
func (*Accepted) AppendAMQP(dst []byte) []byte {
	return append(dst, 0x00, 0x53, byte(codeAccepted), 0x45)
}

func (*Accepted) decode(r *reader) {
	l := r.OpenList("accepted", 0)
	r.CloseList(&l)
}
