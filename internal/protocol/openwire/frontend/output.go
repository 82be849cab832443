package frontend

import (
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

const (
	// The connection takes no input while it works on maxUnanswered requests, or the socket has not taken
	// maxReplyBytes of replies.
	maxUnanswered = 4096
	maxReplyBytes = 1 << 20
	// keptBuffer is the size in bytes of the largest buffer that a connection keeps for reuse.
	keptBuffer = 1 << 20
)

// output collects the frames for the client.
type output struct {
	codec      openwire.Codec
	buf        []byte
	replyBytes int // the part of buf that is not deliveries
	unanswered int
}

func (o *output) write(p openwire.Command) {
	before := len(o.buf)
	o.buf = o.codec.Append(o.buf, p)
	o.replyBytes += len(o.buf) - before
}

// take returns the collected bytes, and continues in spare.
func (o *output) take(spare []byte) []byte {
	if cap(spare) > keptBuffer {
		spare = nil
	}
	b := o.buf
	if len(b) > 0 || cap(b) == 0 {
		o.buf, o.replyBytes = spare[:0], 0
	}
	if len(b) == 0 {
		return nil
	}
	return b
}

// request is a command that is being worked on. Every request must be answered, and only the first answer counts.
type request struct {
	out *output
	openwire.Header
	answered bool
}

func (o *output) accept(p openwire.Command) *request {
	o.unanswered++
	return &request{out: o, Header: *p.Head()}
}

// reply answers with p, if the client wants a response.
func (r *request) reply(p openwire.Command) {
	if r.answered {
		return
	}
	r.answered = true
	r.out.unanswered--
	if r.ResponseRequired {
		r.out.write(p)
	}
}

func (r *request) ok() { r.reply(&openwire.Response{CorrelationID: r.CommandID}) }

// fail reports an exception to the caller or, if there is none, to the connection's exception listener.
func (r *request) fail(e *openwire.Exception) {
	if !r.answered && !r.ResponseRequired {
		r.out.write(&openwire.ConnectionError{Exception: e})
	}
	r.reply(&openwire.ExceptionResponse{CorrelationID: r.CommandID, Exception: e})
}

// finish reports a refusal, or success if it is nil.
func (r *request) finish(no *gateway.Refusal) {
	if no == nil {
		r.ok()
		return
	}
	r.fail(exceptionOf(no))
}
