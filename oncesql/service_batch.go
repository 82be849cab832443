package oncesql

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/client/received"
)

// BatchOptions configures a batch handler. Nil or the zero value selects the defaults.
type BatchOptions struct {
	// HandlerOptions apply to whole batches: Concurrency is how many run at once, and Timeout limits each call.
	HandlerOptions
	// Size is the most messages in a batch, up to 1,000. The default is 100.
	Size int
	// Bytes is the size of the encoded messages from which a batch takes no more. The default is 4 MiB.
	Bytes int
	// Wait is how long after its first message a batch waits until it is full, at most a quarter of the queue's
	// settle-timeout. By default it takes only what is ready.
	Wait time.Duration
}

const defaultBatchSize, maxBatchSize = 100, 1000

// HandleBatch is [Handle] for several messages in one transaction. values has at least one, in the order of their
// delivery, and belongs to that call. Each message still takes effect once, and in its group's order. Repeats are left
// out, and so are messages that cannot be read. HandleBatch panics as Handle does.
//
// If fn returns an error, its transaction is rolled back, and fn is called for each half of the batch, and so on. Only
// for a single message does the error act as in Handle. So calls of other systems can repeat for any message. After a
// failure, a crash or the time limit, a message comes again in a batch of its own.
//
// [Service.Send] needs a context from [CausedBy] or [CausedByBatch]. On PostgreSQL, the messages stay in memory until
// fn returns, and any error of the database follows then. A rollback to a savepoint undoes them as usual.
func HandleBatch[Tx, V any](
	s *Service[Tx], address string, opts *BatchOptions, fn func(ctx context.Context, tx Tx, values []V) error,
) {
	o := cmp.Or(opts, new(BatchOptions))
	if o.Size < 0 || o.Size > maxBatchSize {
		panic("oncesql: BatchOptions.Size must be 1 to 1,000 (0 is the default)")
	}
	if o.Bytes < 0 || o.Wait < 0 {
		panic("oncesql: BatchOptions.Bytes and Wait must not be negative (0 is the default)")
	}
	h := newHandler(s.core, address, o.HandlerOptions, fn)
	h.batch = received.Batching{
		Size: cmp.Or(o.Size, defaultBatchSize), Bytes: cmp.Or(o.Bytes, batchBytes), Wait: o.Wait,
	}
	s.core.life.add(h)
}

// CausedBy returns the context for what a batch handler does because of one message. i is its index in the values as
// they were given. A send with that context gets the ID and the trace that it would get in [Handle], so a replay
// doubles nothing. [AttemptOf] gives that message's attempt. Outside a batch handler, CausedBy returns ctx.
func CausedBy(ctx context.Context, i int) context.Context {
	w, _ := ctx.Value(workKey{}).(*work)
	if w == nil || !w.isBatch {
		return ctx
	}
	if i < 0 || i >= len(w.members) {
		return context.WithValue(ctx, causeKey{}, nil)
	}
	return causedContext{ctx, &w.members[i]}
}

// CausedByBatch returns the context for a send that belongs to no single message of a batch. It is like a send in
// [Service.Transaction], so a replay sends it again.
func CausedByBatch(ctx context.Context) context.Context {
	return causedContext{ctx, &member{span: context.Background()}}
}

type causeKey struct{}

// causedContext adds a cause and its span to a context.
type causedContext struct {
	context.Context
	cause *member
}

func (c causedContext) Value(key any) any {
	if key == (causeKey{}) {
		return c.cause
	}
	if value := c.cause.span.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key)
}

var errNoCause = errors.New("oncesql: a send in a batch handler must name its cause: pass it " +
	"oncesql.CausedBy(ctx, i) with an index of the values, or oncesql.CausedByBatch(ctx)")

// idsFor returns the IDs of the inbox's work to which a send in tx belongs, or nil. tx may be nil.
func (tx *transaction) idsFor(ctx context.Context) (*workIDs, error) {
	switch {
	case tx != nil && tx.sends != nil && tx.sends.isBatch:
		if cause, ok := ctx.Value(causeKey{}).(*member); ok {
			return cause.ids, nil
		}
		return nil, errNoCause
	case tx != nil && tx.ids != nil:
		return tx.ids[0], nil
	}
	return nil, nil
}

// startSpans starts a span for each message of a batch, if there is a tracer, and returns the calls that end them.
func (h *handler) startSpans(members []member) (ends []func(error)) {
	tracer := h.service.opts.Client.Tracing
	for i := range members {
		m := &members[i]
		if m.span = context.Background(); tracer != nil {
			var end func(error)
			m.span, end = tracer.StartProcess(m.span, h.address, m.attempt.Message)
			ends = append(ends, end)
		}
	}
	return ends
}
