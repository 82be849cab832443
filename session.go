package oncemq

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// OnFailover selects what happens to a session's open transactions when the connection is lost.
type OnFailover uint8

// The failover modes.
const (
	// Resume, the default, replays the transaction on the next node under the same ID. Its deliveries stay reserved for
	// 60 s if the node or network failed, and for 5 s if the client's side closed or reset the connection.
	Resume OnFailover = iota
	// Rollback rolls the transaction back, as JMS clients do. Its next use returns ErrRolledBack, its sends are
	// discarded, and the messages that it consumed are redelivered. The session remains usable.
	Rollback
)

// SessionOptions configures a Session. Nil or the zero value selects the defaults.
type SessionOptions struct {
	// OnFailover is Resume or Rollback.
	OnFailover OnFailover
}

// Session is an ordered sequence of operations on the broker. Use it from one goroutine at a time. It survives
// failovers.
type Session struct {
	d     *driver
	inner *client.Session

	senders, bounded map[string]*Sender // caches for Session.Sender and for boundedSender
	worker           bool               // it belongs to a worker of Consume
	// lastBlameless is the latest blameless error since a message was last received, or nil.
	lastBlameless atomic.Pointer[blamelessError]
}

// OpenSession opens a session and waits until the cluster has recorded it in its log.
func (c *Client) OpenSession(ctx context.Context, opts *SessionOptions) (*Session, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	d := c.d
	s := &Session{d: d}
	rollback := opts != nil && opts.OnFailover == Rollback
	err := d.await(ctx, func() *client.Op {
		s.inner = d.machine.OpenSession(rollback)
		return &s.inner.Opening
	})
	if err != nil {
		d.do(s.inner.Close)
		return nil, err
	}
	return s, nil
}

// checkName refuses a name that is not UTF-8. The encoder would alter it, so the broker would see a different
// name.
func checkName(what, s string) error {
	if !utf8.ValidString(s) {
		return &Error{Condition: string(amqp.ErrCondInvalidField), Description: fmt.Sprintf("%s %.80q is not UTF-8", what, s)}
	}
	return nil
}

// do calls f with mu held, so that f may use the state machine.
func (d *driver) do(f func()) {
	d.mu.Lock()
	f()
	d.dispatch()
	d.mu.Unlock()
}

// await calls f with mu held, and waits for the operation that f returns.
func (d *driver) await(ctx context.Context, f func() *client.Op) error {
	d.mu.Lock()
	op := f()
	w := waiterFor(op)
	d.dispatch()
	d.mu.Unlock()
	if err := d.wait(ctx, w); err != nil {
		return err
	}
	return publicError(op.Err())
}

// Begin starts a transaction. A session may have several open at once. Begin sends nothing, and blocks only while an
// expired session is being reopened. It returns ErrTooManyUnknown if the session has 1,000 transactions with an unknown
// outcome.
func (s *Session) Begin(ctx context.Context) (*Tx, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	for {
		s.d.mu.Lock()
		tx, err := s.inner.Begin()
		s.d.mu.Unlock()
		if err == nil {
			return newTx(s, tx), nil
		}
		if !errors.Is(err, client.ErrExpired) {
			return nil, publicError(err)
		}
		limited, cancel := withCallTimeout(ctx)
		err = s.d.await(limited, s.inner.Reopened)
		cancel()
		if err != nil {
			return nil, err
		}
	}
}

// InTx begins a transaction, calls fn, and commits if fn returns nil. If fn returns an error or panics, InTx rolls back
// and passes on the error or panic. It never retries fn.
//
// The error decides what becomes of the deliveries settled in the transaction; see [Tx.Fail]. The cancellation of ctx
// does not count as their failure.
func (s *Session) InTx(ctx context.Context, fn func(tx *Tx) error) error {
	tx, err := s.Begin(ctx)
	if err != nil {
		return err
	}
	returned := false
	defer func() {
		if !returned { // a panic, which keeps its stack, or runtime.Goexit
			_ = tx.Rollback(ctx)
		}
	}()
	err = fn(tx)
	returned = true
	if err != nil {
		_ = tx.Fail(ctx, excuseShutdown(ctx, err))
		return err
	}
	return tx.Commit(ctx)
}

// Resend resolves a send whose outcome is unknown, without storing the message twice. The broker recognises the send by
// its sequence number and returns the original outcome: nil or the same refusal. A send that was never written, and so
// cannot have been stored, is sent with a new number. r must belong to this session.
func (s *Session) Resend(ctx context.Context, r *Receipt) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if r.s.s != s {
		return ErrForeign
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	s.d.mu.Lock()
	if r.send.CanResend() {
		r.start()
	}
	s.d.dispatch()
	s.d.mu.Unlock()
	return r.Wait(ctx)
}

// Close closes the session. It rolls back open transactions, closes senders and receivers, and returns unsettled
// deliveries to their queues. It waits for the replies to sends in flight. If ctx ends first, closing continues in the
// background.
func (s *Session) Close(ctx context.Context) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	return s.d.await(ctx, func() *client.Op {
		s.inner.Close()
		return &s.inner.Closing
	})
}
