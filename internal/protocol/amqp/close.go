package amqp

// Close ends a connection (2.7.9).
type Close struct {
	// Error is the reason, or nil for a normal close.
	Error *Error
}

func (*Close) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Close) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeClose)
	w.errorField(x.Error)
	return w.Close()
}

func (x *Close) decode(r *reader) {
	l := r.OpenList("close", 1)
	x.Error = r.errorField(&l)
	r.CloseList(&l)
}
