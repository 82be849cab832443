package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql/internal/otherdb"
)

// HandlerOptions configures one handler of a Service. Nil or the zero value selects the defaults.
type HandlerOptions struct {
	// Concurrency is how many messages it handles at once. The default is 4, or less if the pool is small.
	Concurrency int
	// Timeout replaces ServiceOptions.Timeout.
	Timeout time.Duration
	// Inbox is the name under which it records messages, as in [Inbox.Consumer]. The default is the service's name.
	Inbox string
}

// Handle makes a service call fn for each message of a queue, or of the subscription topic://TOPIC::NAME. With
// topic://TOPIC, the subscription has the service's name. Handle panics after Start, for a second handler of an
// address or of a subscription's name, and for a negative option.
//
// value is the body, read by [oncemq.Message.ReadJSON]. If V is *oncemq.Message, it is the message itself instead.
//
// If fn returns nil, its work in tx and its calls of [Service.Send] commit, once for each message. Otherwise all is
// rolled back, and the error acts as that of an [oncemq.Handler]. An outage or a conflict of the database counts no
// failure. fn must leave the end of tx to the service; [Inbox.Handle] says what happens if it does not.
//
// ctx ends at the time limit, and when the message is lost. The transaction then ends too, even if fn goes on.
func Handle[Tx, V any](
	s *Service[Tx], address string, opts *HandlerOptions, fn func(ctx context.Context, tx Tx, value V) error,
) {
	core := s.core
	h := &handler{service: core, address: address, opts: *cmp.Or(opts, new(HandlerOptions))}
	if strings.HasPrefix(address, "topic://") && !strings.Contains(address, "::") {
		h.address += "::" + core.name
	}
	if h.opts.Concurrency < 0 || h.opts.Timeout < 0 {
		panic("oncesql: HandlerOptions.Concurrency and Timeout must not be negative (0 is the default)")
	}
	h.opts.Timeout = cmp.Or(h.opts.Timeout, core.opts.Timeout)
	h.opts.Inbox = cmp.Or(h.opts.Inbox, core.name)
	h.bind = func(m *oncemq.Message) (func(context.Context, any) error, error) {
		value, err := valueOf[V](m)
		return func(ctx context.Context, tx any) error { return fn(ctx, tx.(Tx), value) }, err
	}
	core.life.add(h)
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

// handler is one call of Handle.
type handler struct {
	service *service
	address string
	opts    HandlerOptions
	// bind reads a message, and returns the call of the program's function for it.
	bind func(*oncemq.Message) (func(ctx context.Context, tx any) error, error)

	// Start sets these.
	inbox   *Inbox
	workers int

	attached atomic.Bool
}

// subscription returns the name of the handler's subscription, or "" for a queue.
func (h *handler) subscription() string {
	_, name, _ := strings.Cut(h.address, "::")
	return name
}

// timeoutGrace is how long a transaction outlasts its handler's time limit. A driver closes a connection whose
// statement is interrupted. The rollback then shows whether the time went to the database.
const timeoutGrace = time.Second

// consume works until ctx ends, or the broker refuses the workers.
func (h *handler) consume(ctx context.Context, c *oncemq.Client) error {
	defer h.attached.Store(false)
	return oncemq.ConsumeWith(ctx, c, h.address, &oncemq.ConsumeOptions{
		Workers:        h.workers,
		OnError:        func(err *oncemq.ConsumeError) { h.service.report(err) },
		OnSubscribed:   func() { h.attached.Store(true) },
		HandlerTimeout: connectionWait + h.lifetime() + timeoutGrace,
	}, h.handle)
}

// connectionWait limits the wait for a transaction to begin. The inbox tries other connections meanwhile, and needs
// minutes to get through a busy pooler.
const connectionWait = 10 * time.Minute

// lifetime limits a transaction that has begun. The inbox's own statements get as much time as the function.
func (h *handler) lifetime() time.Duration {
	return h.opts.Timeout + timeoutGrace + max(h.opts.Timeout, defaultTimeout)
}

// handle implements oncemq.Handler.
func (h *handler) handle(ctx context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
	if err := checkID(d.Message); err != nil {
		return oncemq.Reject(err)
	}
	fn, err := h.bind(d.Message)
	if err != nil {
		return err
	}
	lasting, end := context.WithCancel(ctx) // that of the transaction
	defer end()
	limit := time.AfterFunc(connectionWait, end)
	defer limit.Stop()
	wasSlow := false
	call := func(ctx context.Context, view *sql.Tx) error {
		defer time.AfterFunc(h.opts.Timeout+timeoutGrace, end).Stop()
		return h.service.pool.Call(ctx, view, func(tx any) (err error) {
			wasSlow, err = h.callWithin(otherdb.With(ctx, nil), view, func(ctx context.Context) error { return fn(ctx, tx) })
			return err
		})
	}
	err = h.inbox.once(otherdb.With(lasting, h.service.pool.Work()), d, call, func() { limit.Reset(h.lifetime()) })
	if err != nil && !limit.Stop() && !wasSlow && !errors.Is(err, oncemq.ErrRejected) {
		return oncemq.RetryLater(fmt.Errorf("oncesql: the database did not answer in time: %w", err))
	}
	return err
}

// callWithin calls fn with the time limit, and reports whether that has passed.
func (h *handler) callWithin(ctx context.Context, view *sql.Tx, fn func(context.Context) error) (bool, error) {
	tooSlow := &slowError{h.opts.Timeout}
	limited, cancel := context.WithTimeoutCause(ctx, h.opts.Timeout, tooSlow)
	defer cancel()
	err := new(work).run(limited, view, fn)
	switch {
	case !errors.Is(context.Cause(limited), tooSlow):
		return false, err
	case err == nil:
		return true, tooSlow
	case errors.Is(err, tooSlow):
		return true, err
	}
	return true, fmt.Errorf("%w: %w", tooSlow, err)
}

// slowError says that a handler has exceeded its time limit.
type slowError struct{ limit time.Duration }

func (e *slowError) Error() string {
	return fmt.Sprint("oncesql: the handler did not finish within ", e.limit)
}
func (*slowError) Unwrap() error { return context.DeadlineExceeded }

// work is a running function of the program, in a transaction of a service.
type work struct {
	view            *sql.Tx
	hasSent, isOver atomic.Bool
}

type workKey struct{}

func (w *work) run(ctx context.Context, view *sql.Tx, fn func(context.Context) error) error {
	w.view = view
	defer w.isOver.Store(true)
	return fn(context.WithValue(ctx, workKey{}, w))
}

// workIn returns the running work to which ctx belongs, or nil.
func workIn(ctx context.Context) *work {
	if w, ok := ctx.Value(workKey{}).(*work); ok && !w.isOver.Load() {
		return w
	}
	return nil
}

const defaultConcurrency = 4

// divide sets the number of workers of each handler. They leave reserved connections of a pool of that size, which is
// 0 if it has no limit.
func divide(handlers []*handler, size, reserved int) error {
	needed, flexible := reserved, 0
	for _, h := range handlers {
		needed += max(h.opts.Concurrency, 1)
		if h.opts.Concurrency == 0 {
			flexible++
		}
	}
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
