package oncemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/client/received"
)

// Consume reads from top to bottom, and each file calls only those below it:
//
//	consume.go          the API, and the pool that a call's workers share
//	consume_worker.go   a worker's loop: it receives a message, handles it, and finishes it
//	consume_batch.go    the same loop for a batch, which it runs in parts
//	consume_watch.go    the time limits of a running handler
//	consume_job.go      a message with its transaction, and their outcome
//	consume_retry.go    the pauses after errors that count no failure
//	consume_callers.go  the reply addresses that stay full

// Handler processes one message inside the transaction tx. To send in the same transaction, it calls [Tx.SendTo].
// Its result decides what becomes of the message:
//   - nil commits, which consumes the message.
//   - An error from [Reject] rolls back and dead-letters the message.
//   - An error that is not the message's fault (see [IsRetryLater]) rolls back. The message is tried again after a
//     pause, for as long as it takes, and no failure is counted. [RetryAfter] chooses the pause, and [RetryLater] says
//     where the message spends it.
//   - Any other error, or a panic, rolls back and counts a failure. When the queue's retries end, by default after an
//     hour, the message is dead-lettered with the last error.
//
// A handler can also choose the outcome itself, with the methods of tx or d that settle d. They only record the choice,
// which takes effect with the commit. If the handler then returns an error, any choice other than Accept still applies,
// unless the error is not the message's fault.
//
// The handler must wait for goroutines that use tx. Once it has returned, their sends fail with ErrTxDone.
//
// ctx has the values of the context given to Consume. It ends when the handler's work can no longer be committed, at
// the handler time-out, and when the shutdown grace is over. context.Cause tells which.
//
// While a handler runs, no other handler of the same Consume is called for its message. If it has outlasted its
// time-out or the queue's settle-timeout by 2 s, each redelivery counts a failure. Until then they wait.
type Handler = func(ctx context.Context, tx *Tx, d *Delivery) error

// ConsumeOptions configures ConsumeWith and ReplyWith. Nil or the zero value selects the defaults.
type ConsumeOptions struct {
	// Workers is how many messages are handled at once. The default is 1, which keeps the order of the queue. With more,
	// only groups and exclusive queues keep their order, and one group's trouble holds up no other.
	Workers int
	// Prefetch is how many messages each worker may buffer, at most 10,000. With the default of 1, a worker asks for its
	// next message together with its commit, so that no message waits behind a busy handler. With more, a worker
	// releases its buffer when a handler fails or runs for longer than 250 ms; those messages count as redelivered.
	Prefetch int
	// Selector and Subscription are as in ReceiverOptions. For a topic, consume topic://TOPIC::NAME, a durable
	// subscription that the workers share, which needs no Subscription.
	Selector     string
	Subscription *Subscription
	// NotDurable lets a single worker listen to a topic without a subscription's name, which is otherwise refused. It
	// misses what is published while it is away, and loses the messages that wait for it.
	NotDurable bool
	// OnError receives every error that Consume recovers from. Calls do not overlap, and delay the worker that makes
	// them. If OnError is nil, the errors are logged to Config.Logger or slog.Default(), at the debug level for
	// [RetryAfter].
	OnError func(*ConsumeError)
	// OnSubscribed, if not nil, is called once, when all workers have attached their receivers. They get what is sent
	// to a topic from then on. The call delays one worker; the others may already be running handlers.
	OnSubscribed func()
	// ShutdownGrace is how long running handlers keep their context after Consume's context has ended. The default is
	// 8 s; a negative value ends their context at once.
	ShutdownGrace time.Duration
	// HandlerTimeout ends a handler's context after this long. The default is the broker's tx-timeout, 15 min unless
	// changed. A handler that still has not returned 5 s later loses its message, with a failure counted.
	HandlerTimeout time.Duration
	// MaxBackoff is the longest pause after an error that is not the message's fault. The pause starts at 100 ms and
	// doubles with each attempt. The default is 5 s.
	MaxBackoff time.Duration

	// forService is set if the handlers commit their work in an inbox. One that has lost its message is then still of
	// use, because the redelivery waits for the inbox's row.
	forService bool
	// handlers is the number that the receivers declare, at least Workers. With several, messages pass one that waits.
	handlers int
	// batch is zero unless the workers of a service take batches.
	batch received.Batching
}

// The defaults of ConsumeOptions.
const (
	defaultShutdownGrace = 8 * time.Second
	defaultMaxBackoff    = 5 * time.Second
)

// complete validates the options and fills in the defaults.
func (o *ConsumeOptions) complete() error {
	switch {
	case o.Workers < 0:
		return fmt.Errorf("oncemq: ConsumeOptions.Workers is %d: want at least 1 (0 is the default)", o.Workers)
	case o.Prefetch < 0 || o.Prefetch > 10_000:
		return fmt.Errorf("oncemq: ConsumeOptions.Prefetch is %d: want 1 to 10,000 (0 is the default)", o.Prefetch)
	case o.HandlerTimeout < 0 || o.MaxBackoff < 0:
		return errors.New("oncemq: ConsumeOptions.HandlerTimeout and MaxBackoff must not be negative (0 is the default)")
	case o.Workers > 1 && o.Subscription != nil && !o.Subscription.Shared:
		return errors.New("oncemq: ConsumeOptions.Subscription must be Shared if there is more than one worker")
	case o.NotDurable && o.Subscription != nil && o.Subscription.Durable:
		return errors.New("oncemq: ConsumeOptions.NotDurable contradicts Subscription.Durable")
	}
	o.Workers, o.Prefetch = cmp.Or(o.Workers, 1), cmp.Or(o.Prefetch, 1)
	o.handlers = max(o.handlers, o.Workers)
	if o.batch.Size > 0 {
		o.handlers = max(o.handlers, 2) // so that groups take turns
	}
	o.ShutdownGrace = cmp.Or(o.ShutdownGrace, defaultShutdownGrace)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, defaultMaxBackoff)
	return nil
}

// ConsumeError is an error that Consume recovers from.
type ConsumeError struct {
	// Address is the address being consumed.
	Address string
	// Delivery is the message concerned. It is nil if the error concerns the receiver, the connection or all workers. Do
	// not settle it. If Err says that the handler is still running, the handler may be using Delivery.Message.
	Delivery *Delivery
	// Err is the handler's or the broker's error. IsRetryLater(Err) is true if Consume counted no failure for it.
	Err error
	// Committed is set if the handler had committed or prepared its transaction itself before it failed. The error then
	// undoes nothing.
	Committed bool
}

// Error returns the address and the cause.
func (e *ConsumeError) Error() string { return fmt.Sprintf("consume %q: %v", e.Address, e.Err) }

// Unwrap returns Err.
func (e *ConsumeError) Unwrap() error { return e.Err }

// Consume is [ConsumeWith] with n workers and otherwise the default options.
func Consume(ctx context.Context, c *Client, address string, n int, fn Handler) error {
	if n < 1 {
		return fmt.Errorf("oncemq: Consume with %d workers: want at least 1", n)
	}
	return ConsumeWith(ctx, c, address, &ConsumeOptions{Workers: n}, fn)
}

// ConsumeWith processes the messages at address until ctx ends. Each worker has its own session and receiver, and calls
// fn for one message at a time, in a transaction; see [Handler]. If a commit's outcome is unknown, the worker resolves
// it before it continues. Any worker may take a group's next message, once no other has one of that group.
//
// Workers outlast failovers, settle time-outs and the deletion of the queue, and report them to opts.OnError.
// ConsumeWith gives up only if the client is closed, or if the broker refuses the receiver for good: the address or
// selector is invalid, the user may not consume, the address is missing at the start, or it is a topic and no
// subscription is named. It also gives up if a handler returns an error of package oncesql for a mistake in the
// program, such as an invalid table name.
//
// When ctx ends, the workers take no more messages. Running handlers finish, and those that succeed are committed. A
// handler that is interrupted does not count a failure. ConsumeWith waits for all handlers, and for at most 3 s more if
// the broker does not answer. It returns ctx's cause, or the error at which it gave up.
func ConsumeWith(ctx context.Context, c *Client, address string, opts *ConsumeOptions, fn Handler) error {
	p := &pool{c: c, address: address, handler: fn, opts: *cmp.Or(opts, new(ConsumeOptions))}
	return p.run(ctx)
}

// pool is one call of Consume or Reply.
type pool struct {
	c       *Client
	address string
	opts    ConsumeOptions
	handler Handler

	workers   []*worker
	attached  atomic.Int64 // how many workers have had a receiver
	hanging   atomic.Int64 // how many have a handler that hangs
	retries   retries
	callers   stalledCallers
	reporting sync.Mutex
}

func (p *pool) run(ctx context.Context) error {
	if p.handler == nil {
		return errNilHandler
	}
	if err := p.opts.complete(); err != nil {
		return err
	}
	p.traceHandler()
	p.retries.limit = p.opts.MaxBackoff
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for range p.opts.Workers {
		p.workers = append(p.workers, &worker{pool: p})
	}
	var wg sync.WaitGroup
	for _, w := range p.workers {
		wg.Go(func() { cancel(w.run(ctx)) })
	}
	p.watchConnection(ctx)
	wg.Wait()
	return context.Cause(ctx)
}

var errNilHandler = errors.New("oncemq: the handler is nil")

// noteHanging counts a handler that hangs, and reports when that leaves no worker for other messages.
func (p *pool) noteHanging() {
	if p.hanging.Add(1) == int64(len(p.workers)) {
		p.report(nil, fmt.Errorf("oncemq: all handlers hang (%d), so no message is handled until one returns",
			len(p.workers)))
	}
}

// noteAttached counts a worker's first receiver.
func (p *pool) noteAttached() {
	count := p.attached.Add(1)
	if count == int64(p.opts.Workers) && p.opts.OnSubscribed != nil {
		p.opts.OnSubscribed()
	}
}

// watchConnection reports an outage that lasts longer than a failover, and again every minute, until ctx ends.
func (p *pool) watchConnection(ctx context.Context) {
	const first, again = 3, 60 // seconds
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for down := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var cause error
		p.c.d.do(func() {
			down++
			if p.c.d.machine.Addr() != "" {
				down = 0
			}
			cause = cmp.Or(publicError(p.c.d.machine.Err()), errors.New("no node answers"))
		})
		if down%again == first {
			p.report(nil, RetryLater(fmt.Errorf("oncemq: no connection to a node with a majority: %w", cause)))
		}
	}
}

// report passes on an error that the pool recovers from. d may be nil.
func (p *pool) report(d *Delivery, err error) {
	committed := d != nil && d.job != nil && d.job.committed
	if p.opts.OnError != nil {
		p.reporting.Lock()
		defer p.reporting.Unlock()
		p.opts.OnError(&ConsumeError{Address: p.address, Delivery: d, Err: err, Committed: committed})
		return
	}
	text, attrs := "cannot receive messages, retrying", []any{"queue", p.address, "err", err}
	if d != nil {
		text = "transaction not committed"
		attrs = append(attrs, "delivery_count", d.DeliveryCount(), "retry_later", IsRetryLater(err))
	}
	if committed {
		text = "handler failed after its commit"
	} else if d != nil && errors.Is(err, ErrOutcomeUnknown) {
		text = "transaction outcome unknown"
	}
	if panicked, ok := errors.AsType[*PanicError](err); ok {
		attrs = append(attrs, slog.String("stack", string(panicked.Stack)))
	}
	p.c.d.logger().Log(context.Background(), logLevel(err), text, attrs...)
}
