package amqp

// Detach detaches a link from its session (2.7.7).
type Detach struct {
	// Handle is the link. Closed ends it for good; without it the link may be resumed.
	Handle uint32
	Closed bool
	// Error is why, nil if nothing is wrong.
	Error *Error
}

func (*Detach) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Detach) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeDetach)
	w.Uint(x.Handle)
	w.BoolOr(x.Closed, false)
	w.fault(x.Error)
	return w.Close()
}

func (x *Detach) decode(r *reader) {
	l := r.OpenList("detach", 3)
	x.Handle = r.NeedUint(&l, "handle")
	x.Closed = r.BoolOr(&l, "closed", false)
	x.Error = r.fault(&l)
	r.CloseList(&l)
}
