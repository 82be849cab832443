package oncemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client"
)

// Requester sends requests to one address and matches the replies to them. It is safe for concurrent use, with any
// number of requests in flight.
//
// [Reply] implements the responder. Any other program can respond too: it sends the reply to the request's ReplyTo,
// with the request's ID or CorrelationID as the reply's CorrelationID.
type Requester struct {
	d       *driver
	inner   *client.Requester
	address string
}

// NewRequester returns a Requester for address. If the address does not exist, the broker creates a queue. It returns
// an *Error if the broker refuses.
func (c *Client) NewRequester(ctx context.Context, address string) (*Requester, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if address == "" {
		return nil, errors.New("oncemq: the address of a Requester is empty")
	}
	if err := checkName("address", address); err != nil {
		return nil, err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	q := &Requester{d: c.d, address: address}
	err := c.d.await(ctx, func() *client.Op {
		q.inner = c.d.machine.NewRequester(address)
		return &q.inner.Opening
	})
	if err != nil {
		c.d.do(func() { q.inner.Close() })
		return nil, err
	}
	return q, nil
}

// Request sends m and waits for the reply until ctx ends (30 s if ctx has no deadline). It never sends a request twice.
// The Requester sets the ID, CorrelationID and ReplyTo of what it sends, without modifying m.
//
// Unless m has a TTL or ExpiresAt, its TTL is ctx's remaining time, so that the request expires when the caller stops
// waiting. A TTL starts on arrival at the broker, so the request outlives ctx by its transit time.
//
// ctx's error alone means that the request was not sent, and an *Error that the broker refused it. ErrOutcomeUnknown
// means that it was sent and may have been processed, but ctx ended or the connection was lost before the reply
// arrived.
func (q *Requester) Request(ctx context.Context, m *Message) (_ *Message, err error) {
	m, end := q.d.startSend(ctx, q.address, m)
	defer func() { end(err) }()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	if m != nil && m.encoded == nil && m.TTL == 0 && m.ExpiresAt.IsZero() {
		until, _ := ctx.Deadline()
		expiring := *m
		expiring.TTL = min(max(time.Until(until), time.Millisecond), maxTTL)
		m = &expiring
	}
	payload, err := m.encode()
	if err != nil {
		return nil, err
	}
	var x *client.Request
	err = q.d.await(ctx, func() *client.Op {
		x = q.inner.Request(payload)
		return &x.Op
	})
	if ctx.Err() != nil {
		q.d.do(func() { err = x.Abandon(ctx.Err()) })
	}
	if err != nil {
		return nil, publicError(err)
	}
	reply := new(Message)
	if _, err := reply.decode(x.Reply); err != nil {
		return nil, fmt.Errorf("cannot decode the reply: %w", err)
	}
	return reply, nil
}

// Close closes the Requester. Requests waiting for a reply fail with ErrOutcomeUnknown; requests not yet sent fail with
// ErrClosed.
func (q *Requester) Close(ctx context.Context) error {
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	return q.d.await(ctx, q.inner.Close)
}

// Responder answers one request inside the transaction tx. It returns the reply, or nil for an empty one. Its context
// and its errors are as for a [Handler].
type Responder = func(ctx context.Context, tx *Tx, request *Delivery) (*Message, error)

// Reply is [ReplyWith] with n workers and otherwise the default options.
func Reply(ctx context.Context, c *Client, address string, n int, fn Responder) error {
	if n < 1 {
		return fmt.Errorf("oncemq: Reply with %d workers: want at least 1", n)
	}
	return ReplyWith(ctx, c, address, &ConsumeOptions{Workers: n}, fn)
}

// ReplyWith answers the requests at address until ctx ends. It sets the CorrelationID of fn's reply. Consuming the
// request, sending the reply and whatever fn does in tx form one transaction. In all other respects it behaves like
// [ConsumeWith].
//
// If a request has no ReplyTo, or its reply queue no longer exists, it is still processed and the reply is discarded. A
// request that must be retried later, for example because its reply queue is full, holds up only its own group, even
// with one worker. Below feature level 12, a request of a sticky group keeps its worker during the pause.
//
// No reply is sent if fn releases or modifies the request, because it is delivered again. If its ReplyTo is forbidden
// or invalid, a request counts a failure, and fn is not called. If it is temporary and stays full for 5 s, its
// requests become dead letters.
func ReplyWith(ctx context.Context, c *Client, address string, opts *ConsumeOptions, fn Responder) error {
	if fn == nil {
		return errNilHandler
	}
	p := &pool{c: c, address: address, opts: *cmp.Or(opts, new(ConsumeOptions))}
	if sub := p.opts.Subscription; !p.opts.NotDurable && (sub == nil || sub.Shared) { // or the broker ignores groups
		p.opts.handlers = 2 // so that even one worker passes a request that waits
	}
	p.handler = func(ctx context.Context, tx *Tx, request *Delivery) error {
		out, err := tx.s.replyTo(ctx, request.Message.ReplyTo)
		if err != nil {
			return err
		}
		m, err := fn(ctx, tx, request)
		if err != nil || out == nil || request.job.returns() {
			return err
		}
		if m, err = asReply(request.Message, m); err != nil {
			return err
		}
		return tx.Send(ctx, out, m)
	}
	return p.run(ctx)
}

// asReply returns a copy of m with the correlation ID that makes it the reply to request.
func asReply(request, m *Message) (*Message, error) {
	if m == nil {
		m = &Message{}
	}
	if m.encoded != nil {
		return nil, errors.New("oncemq: a message from ParseMessage cannot be a reply: its CorrelationID cannot be set")
	}
	r := *m
	r.CorrelationID = request.CorrelationID
	if r.CorrelationID == nil {
		r.CorrelationID = request.ID
	}
	return &r, nil
}

// replyTo returns a sender to a request's reply address, or nil if the address is empty or no longer exists. It
// is called before the request is handled. A transaction that sent to a missing address would be rolled back,
// and the request would come back again and again.
func (s *Session) replyTo(ctx context.Context, address string) (*Sender, error) {
	if address == "" {
		return nil, nil
	}
	out, err := s.boundedSender(ctx, address)
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.missing() {
		return nil, nil
	}
	return out, err
}
