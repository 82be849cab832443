package amqp

// Close ends a connection (2.7.9).
type Close struct {
	// Error is why, nil if nothing is wrong.
	Error *Error
}

func (*Close) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Close) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeClose)
	w.fault(x.Error)
	return w.Close()
}

func (x *Close) decode(r *reader) {
	l := r.OpenList("close", 1)
	x.Error = r.fault(&l)
	r.CloseList(&l)
}
