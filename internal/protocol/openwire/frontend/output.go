package frontend

import (
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// output collects the frames for the client.
type output struct {
	codec      openwire.Codec
	out        wire.Output
	unanswered int
}

func (o *output) write(p openwire.Command) { o.out.AddReply(o.codec.Append(o.out.Bytes, p)) }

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
