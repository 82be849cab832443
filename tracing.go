package oncemq

import (
	"cmp"
	"context"
	"errors"
)

// Tracer creates spans, and carries their context in messages. Package onceotel has one for OpenTelemetry. It must be
// safe for concurrent use. The caller of each method calls end once, with the operation's error or nil.
type Tracer interface {
	// StartSend starts the span of a send. It returns a copy of m with that span's context, and does not modify m.
	StartSend(ctx context.Context, address string, m *Message) (traced *Message, end func(error))
	// StartProcess starts the span of a handler, and returns the handler's context. For a subscription, address ends
	// with "::" and its name.
	StartProcess(ctx context.Context, address string, m *Message) (traced context.Context, end func(error))
}

// startSend is Tracer.StartSend if the client has a tracer. A message from ParseMessage cannot take a context and gets
// no span, so a relay leaves the trace of an outbox's row alone.
func (d *driver) startSend(ctx context.Context, address string, m *Message) (*Message, func(error)) {
	if d.cfg.Tracing == nil || m == nil || m.encoded != nil {
		return m, func(error) {}
	}
	own := *m // or every caller's message would escape to the heap, even without a tracer
	return d.cfg.Tracing.StartSend(ctx, cmp.Or(address, m.To), &own)
}

// traceHandler makes each call of the pool's handler a span, if the client has a tracer.
func (p *pool) traceHandler() {
	tracer := p.c.d.cfg.Tracing
	if tracer == nil || p.opts.batch.Size > 0 { // a service starts the spans of a batch
		return
	}
	source := p.address
	if p.opts.Subscription != nil {
		source += "::" + p.opts.Subscription.Name
	}
	handle := p.handler
	p.handler = func(ctx context.Context, tx *Tx, d *Delivery) (err error) {
		ctx, end := tracer.StartProcess(ctx, source, d.Message)
		err = errHandlerAborted
		defer func() { end(err) }()
		return handle(ctx, tx, d)
	}
}

var errHandlerAborted = errors.New("oncemq: the handler panicked")
