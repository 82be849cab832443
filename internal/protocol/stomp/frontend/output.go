package frontend

import (
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// condVersion is the condition for a client that accepts none of the versions.
const condVersion = "unsupported-version"

// output answers requests in order, and collects the frames for the client.
type output struct {
	wire.Output
	version stomp.Version
	// byCause is set if no refusal for the state of an address counts against the client's messages.
	byCause bool
	waiting []*request // oldest first
	// owedBytes is the size of the waiting requests' receipts.
	owedBytes int
	// ending is set once the request is known whose answer will be the last frame. cause is set once that is written.
	ending bool
	cause  command.EndCause
	reason string // goes with cause, for the log
}

// request is a frame that is being worked on. Each must be finished, even if the client wants no receipt.
type request struct {
	out     *output
	receipt string
	// headers are added to its RECEIPT or ERROR.
	headers []stomp.Header
	refusal *gateway.Refusal
	// send is the number of an extended client's SEND in its transaction, or 0.
	send int
	// last marks DISCONNECT. counted means that its failure needs no counting against the messages that the client has.
	done, last, counted bool
}

func (o *output) accept(f *stomp.Frame) *request {
	r := &request{out: o, receipt: strings.Clone(f.Get("receipt"))}
	o.waiting, o.owedBytes = append(o.waiting, r), o.owedBytes+len(r.receipt)
	return r
}

func (r *request) ok() { r.finish(nil) }

// finish reports the request's refusal, or success if that is nil. Only the first call counts.
func (r *request) finish(no *gateway.Refusal) {
	if r.done {
		return
	}
	o := r.out
	r.done = true
	r.refusal = no
	o.ending = o.ending || no != nil
	for len(o.waiting) > 0 && o.waiting[0].done {
		first := o.waiting[0]
		o.waiting[0], o.waiting = nil, o.waiting[1:]
		o.owedBytes -= len(first.receipt)
		o.answer(first)
	}
}

func (o *output) answer(r *request) {
	f := &stomp.Frame{Command: "RECEIPT"}
	if r.refusal != nil {
		f = errorFrame(r.refusal)
		if r.send > 0 {
			f.Add("oncemq-send", strconv.Itoa(r.send))
		}
	}
	f.Add("receipt-id", r.receipt)
	f.Headers = append(f.Headers, r.headers...)
	switch {
	case r.refusal != nil && (r.counted || (o.byCause && blameless(r.refusal))):
		o.end(f, command.EndFailed, r.refusal.Description)
	case r.refusal != nil:
		// This counts as a lost connection. Otherwise a message that makes its worker send a bad frame would come back
		// for ever, and never become a dead letter.
		o.end(f, command.EndReset, r.refusal.Description)
	case r.receipt != "":
		o.write(f)
	}
	if r.last {
		o.end(nil, command.EndClosed, gateway.ByPeer)
	}
}

// errorFrame describes a refusal. Its condition loses the prefix of AMQP.
func errorFrame(no *gateway.Refusal) *stomp.Frame {
	f := &stomp.Frame{Command: "ERROR", Body: []byte(no.Description + "\n")}
	f.Add("message", no.Description)
	f.Add("oncemq-condition", no.Condition[strings.LastIndexByte(no.Condition, ':')+1:])
	if no.Full != "" {
		f.Add("oncemq-full", no.Full)
	}
	if no.Condition == condVersion {
		f.Add("version", stomp.AllVersions)
	}
	f.Add("content-type", "text/plain")
	f.Add("content-length", strconv.Itoa(len(f.Body)))
	return f
}

// write adds a frame other than MESSAGE, unless the last frame has been written.
func (o *output) write(f *stomp.Frame) {
	if o.cause == 0 {
		o.AddReply(f.Append(o.Bytes, o.version))
	}
}

// end writes the last frame, which may be nil. Only the first call counts.
func (o *output) end(f *stomp.Frame, cause command.EndCause, reason string) {
	if f != nil {
		o.write(f)
	}
	o.ending = true
	if o.cause == 0 {
		o.cause, o.reason = cause, reason
	}
}

// saturated reports whether the connection must take no further requests for now. Receipts count against the limit on
// replies even before they are due.
func (o *output) saturated() bool {
	return len(o.waiting) >= wire.MaxUnanswered || o.owedBytes+o.ReplyBytes() >= wire.MaxReplyBytes
}
