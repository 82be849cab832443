package amqp

// Detach detaches a link from its session (2.7.7).
type Detach struct {
	// Handle identifies the link. Closed ends it permanently; otherwise it may be resumed.
	Handle uint32
	Closed bool
	// Error is the reason, or nil for a normal detach.
	Error *Error
}

func (*Detach) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Detach) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeDetach)
	w.Uint(x.Handle)
	w.BoolOr(x.Closed, false)
	w.errorField(x.Error)
	return w.Close()
}

func (x *Detach) decode(r *reader) {
	l := r.OpenList("detach", 3)
	x.Handle = r.NeedUint(&l, "handle")
	x.Closed = r.BoolOr(&l, "closed", false)
	x.Error = r.errorField(&l)
	r.CloseList(&l)
}
