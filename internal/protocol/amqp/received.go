package amqp

// Received reports how much of a delivery has arrived, so that it can be resumed (3.4.1).
type Received struct {
	// SectionNumber and SectionOffset identify the first byte that has not arrived. Both are mandatory.
	SectionNumber uint32
	SectionOffset uint64
}

func (*Received) deliveryState() {}

// AppendAMQP implements [message.Composite].
func (x *Received) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeReceived)
	w.Uint(x.SectionNumber)
	w.Ulong(x.SectionOffset)
	return w.Close()
}

func (x *Received) decode(r *reader) {
	l := r.OpenList("received", 2)
	x.SectionNumber = r.NeedUint(&l, "section-number")
	x.SectionOffset = r.NeedUlong(&l, "section-offset")
	r.CloseList(&l)
}
