package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// HandlerOptions configures one handler of a Service. Nil or the zero value selects the defaults.
type HandlerOptions struct {
	// Concurrency is how many messages it handles at once. The default is 4, or less if the pool is small.
	Concurrency int
	// Timeout replaces ServiceOptions.Timeout.
	Timeout time.Duration
	// Isolation replaces ServiceOptions.Isolation. A failure to serialize is retried, and counts no failure.
	Isolation sql.IsolationLevel
	// Inbox is the name under which it records messages, as in [Inbox.Consumer]. The default is the service's name.
	Inbox string
}

// Handle makes a service call fn for each message of a queue, or of the subscription topic://TOPIC::NAME. With
// topic://TOPIC, the subscription has the service's name. Handle panics after Start, for a second handler of an
// address or of a subscription's name, and for an invalid option.
//
// value is the body, read by [oncemq.Message.ReadJSON]. If V is *oncemq.Message, it is the message itself instead.
// [AttemptOf] gives both.
//
// If fn returns nil, its work in tx and its calls of [Service.Send] commit, once for each message. Otherwise all is
// rolled back, and the error acts as that of an [oncemq.Handler]. An outage or a conflict of the database counts no
// failure. fn must leave the end of tx to the service; [Inbox.Handle] says what happens if it does not.
//
// ctx ends at the time limit, and when the grace of a stop does. The transaction then ends too, even if fn goes on. The
// limit runs from the call of fn, and never ends a commit. If fn is still running 2 s after the limit, its message goes
// back to the queue, and counts a failure unless a statement was waiting for the database. An instance calls no second
// handler for a message until the first has returned. See also [Health.HandlersHang].
func Handle[Tx, V any](
	s *Service[Tx], address string, opts *HandlerOptions, fn func(ctx context.Context, tx Tx, value V) error,
) {
	one := func(ctx context.Context, tx Tx, values []V) error { return fn(ctx, tx, values[0]) }
	s.core.life.add(newHandler(s.core, address, *cmp.Or(opts, new(HandlerOptions)), one))
}

func newHandler[Tx, V any](
	core *service, address string, opts HandlerOptions, fn func(context.Context, Tx, []V) error,
) *handler {
	h := &handler{service: core, address: core.withSubscription(address), opts: opts}
	if h.opts.Concurrency < 0 || h.opts.Timeout < 0 {
		panic("oncesql: HandlerOptions.Concurrency and Timeout must not be negative (0 is the default)")
	}
	if err := checkIsolation(h.opts.Isolation); err != nil {
		panic(err)
	}
	h.opts.Timeout = cmp.Or(h.opts.Timeout, core.opts.Timeout)
	h.opts.Isolation = cmp.Or(h.opts.Isolation, core.opts.Isolation)
	h.opts.Inbox = cmp.Or(h.opts.Inbox, core.name)
	h.bind = func(all []Attempt) (_ boundFunc, err error) {
		values := make([]V, len(all))
		for i, a := range all {
			if values[i], err = valueOf[V](a.Message); err != nil {
				return nil, received.AtIndex(i, err)
			}
		}
		return func(ctx context.Context, tx any, members []member) error {
			for i, m := range members {
				values[i] = values[m.index]
			}
			return fn(ctx, tx.(Tx), values[:len(members)])
		}, nil
	}
	return h
}

// boundFunc calls the program's function with the values of those members.
type boundFunc func(ctx context.Context, tx any, members []member) error

// withSubscription completes a topic's address that names no subscription.
func (s *service) withSubscription(address string) string {
	if strings.HasPrefix(address, "topic://") && !strings.Contains(address, "::") {
		return address + "::" + s.name
	}
	return address
}

func valueOf[V any](m *oncemq.Message) (value V, err error) {
	switch into := any(&value).(type) {
	case **oncemq.Message:
		*into = m
	case *oncemq.Message:
		*into = *m
	default:
		err = m.ReadJSON(into)
	}
	return value, err
}

// handler is one call of Handle or HandleBatch.
type handler struct {
	service *service
	address string
	opts    HandlerOptions
	batch   received.Batching // zero for Handle
	// bind reads the messages' values.
	bind func([]Attempt) (boundFunc, error)

	// Start sets these.
	inbox   *Inbox
	workers int

	attached atomic.Bool
	hanging  atomic.Int64 // running functions whose messages have been taken away
}

// subscription returns the name of the handler's subscription, or "" for a queue.
func (h *handler) subscription() string {
	_, name, _ := strings.Cut(h.address, "::")
	return name
}

// consume works until ctx ends, or the broker refuses the workers.
func (h *handler) consume(ctx context.Context, c *oncemq.Client) error {
	defer h.attached.Store(false)
	opts := &oncemq.ConsumeOptions{
		Workers:        h.workers,
		OnError:        func(err *oncemq.ConsumeError) { h.service.report(err) },
		OnSubscribed:   func() { h.attached.Store(true) },
		ShutdownGrace:  h.service.opts.StopGrace,
		HandlerTimeout: connectionWait + h.lifetime() + timeoutGrace, // only if the limits of run have failed
	}
	received.ForService(opts, h.batch)
	h.openConnections(ctx)
	return oncemq.ConsumeWith(ctx, c, h.address, opts, h.handle)
}

// openConnections makes the pool open one for each worker, if it can within a second. Otherwise the first messages
// would wait for them, and their calls would come closer together than a queue's rate allows.
func (h *handler) openConnections(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conns := make([]backend.Conn, h.workers)
	var opening sync.WaitGroup
	for i := range conns {
		opening.Go(func() {
			if conn, err := h.service.pool.Pool().Acquire(ctx); err == nil { // a worker reports a lasting error
				conns[i] = conn
			}
		})
	}
	opening.Wait()
	for _, conn := range conns {
		if conn != nil {
			conn.Release(ctx, true)
		}
	}
}

func (h *handler) handle(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
	part := received.PartOf(d).([]*oncemq.Delivery)
	all := make([]Attempt, len(part))
	for i, x := range part {
		if err := checkID(x.Message); err != nil {
			return received.AtIndex(i, oncemq.Reject(err))
		}
		all[i] = Attempt{x.Message, x.Attempt()}
	}
	takeAway := func(cause error) { received.TakeAway(d, cause) }
	return h.run(ctx, all, takeAway, func(ctx context.Context, call txFunc, onBegin func()) error {
		work := func(ctx context.Context, tx *transaction) error {
			err := call(ctx, tx)
			if err == nil {
				received.AskNext(d)
			}
			return err
		}
		return h.inbox.once(ctx, h.service.pool.Pool(), part, work, onBegin)
	})
}

// Attempt is one call of a handler.
type Attempt struct {
	// Message is the received message.
	Message *oncemq.Message
	// Number is that of [oncemq.Delivery.Attempt], which starts at 1.
	Number uint32
}

// AttemptOf returns the attempt to which a handler's context belongs. In a batch handler, it needs a context from
// [CausedBy]. Elsewhere it returns the zero value.
func AttemptOf(ctx context.Context) Attempt {
	w, _ := ctx.Value(workKey{}).(*work)
	if w != nil && !w.isBatch && len(w.members) > 0 {
		return w.members[0].attempt
	}
	if cause, ok := ctx.Value(causeKey{}).(*member); ok {
		return cause.attempt
	}
	return Attempt{}
}

// work is a running function of the program, in a transaction of a service.
type work struct {
	members []member // none in Transaction
	isBatch bool
	isOver  atomic.Bool
}

// member is a message for which a handler is called.
type member struct {
	index   int // among the received messages, which include repeats
	attempt Attempt
	ids     *workIDs        // nil in Deliver
	span    context.Context // only in a batch; it has no values but the tracer's
}

// membersOf leaves out the messages that the inbox has found to be repeats.
func membersOf(all []Attempt, tx *transaction) (members []member) {
	for i, a := range all {
		if tx.ids == nil {
			members = append(members, member{index: i, attempt: a})
		} else if tx.ids[i] != nil {
			members = append(members, member{index: i, attempt: a, ids: tx.ids[i]})
		}
	}
	return members
}

type workKey struct{}

func (w *work) run(ctx context.Context, tx *transaction, fn backend.Func, native any) error {
	defer w.isOver.Store(true)
	tx.sends.isBatch = w.isBatch
	return tx.sends.finish(ctx, tx, fn(context.WithValue(ctx, workKey{}, w), native))
}

// workIn returns the running work to which ctx belongs, or nil.
func workIn(ctx context.Context) *work {
	if w, ok := ctx.Value(workKey{}).(*work); ok && !w.isOver.Load() {
		return w
	}
	return nil
}

const defaultConcurrency = 4

// divide sets the number of workers of each handler. They leave reserved connections of the pool.
func divide(handlers []*handler, pool backend.Database, reserved int) error {
	needed, flexible := reserved, 0
	for _, h := range handlers {
		needed += max(h.opts.Concurrency, 1)
		if h.opts.Concurrency == 0 {
			flexible++
		}
	}
	if err := pool.Grow(needed); err != nil {
		return err
	}
	size := pool.Size()
	if size != 0 && len(handlers) > 0 && needed > size {
		return fmt.Errorf("oncesql: the pool has %d connections, and the handlers need %d, so that they never take the "+
			"last: enlarge the pool (pool_max_conns in a URL of pgx), or lower their Concurrency", size, needed)
	}
	for _, h := range handlers {
		h.workers = cmp.Or(h.opts.Concurrency, defaultConcurrency)
		if h.opts.Concurrency == 0 && size != 0 {
			h.workers = min(h.workers, 1+(size-needed)/flexible)
		}
	}
	return nil
}
