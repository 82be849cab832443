package amqp

// End ends a session (2.7.8).
type End struct {
	// Error is the reason, or nil for a normal end.
	Error *Error
}

func (*End) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *End) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeEnd)
	w.errorField(x.Error)
	return w.Close()
}

func (x *End) decode(r *reader) {
	l := r.OpenList("end", 1)
	x.Error = r.errorField(&l)
	r.CloseList(&l)
}
