package oncemq

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/client"
)

// Requester sends requests to one address and gives each its reply. It is safe for concurrent use: any number of requests may wait. [Reply] is the other side; any program is that
// answers to the request's ReplyTo with its ID, or its CorrelationID, as CorrelationID.
type Requester struct {
	d    *driver
	core *client.Requester
}

// NewRequester makes a Requester for address, a queue's usually, which is created where there is none. *Error where the broker refuses.
func (c *Client) NewRequester(ctx context.Context, address string) (*Requester, error) {
	if address == "" {
		return nil, errors.New("oncemq: the address of a Requester is empty")
	}
	if err := checkName("address", address); err != nil {
		return nil, err
	}
	ctx, cancel := bounded(ctx)
	defer cancel()
	q := &Requester{d: c.d}
	err := c.d.begin(ctx, func() *client.Op {
		q.core = c.d.core.NewRequester(address)
		return &q.core.Opening
	})
	if err != nil {
		c.d.do(func() { q.core.Close() })
		return nil, err
	}
	return q, nil
}

// Request sends m and waits for its reply, at most until ctx ends (30 s without a deadline). m isn't changed; its ID, CorrelationID and ReplyTo are the
// Requester's. Unless m says when it expires, its TTL is the time that ctx has left, so that it doesn't stay for a caller who has
// gone. A TTL counts from the arrival: the request outlives ctx by the time that it was on its way.
//
// With ctx's error alone the request was not sent, with *Error the broker has refused it. ErrOutcomeUnknown: it was sent, and may have been answered: ctx ended first, or the
// connection over which the reply would have come was lost. It is never sent twice.
func (q *Requester) Request(ctx context.Context, m *Message) (*Message, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := bounded(ctx)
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
	err = q.d.begin(ctx, func() *client.Op {
		x = q.core.Request(payload)
		return &x.Op
	})
	if ctx.Err() != nil {
		q.d.do(func() { err = x.Abandon(ctx.Err()) })
	}
	if err != nil {
		return nil, public(err)
	}
	reply := new(Message)
	if _, err := reply.decode(x.Reply); err != nil {
		return nil, fmt.Errorf("the reply can't be read: %w", err)
	}
	return reply, nil
}

// Close ends the Requester. Requests that wait for a reply end with ErrOutcomeUnknown, those that were not sent with ErrClosed.
func (q *Requester) Close(ctx context.Context) error {
	ctx, cancel := bounded(ctx)
	defer cancel()
	return q.d.begin(ctx, q.core.Close)
}

// maxReplyTo is how many senders to reply-to addresses a worker of Reply keeps.
const maxReplyTo = 100

// Reply answers the requests that come to address, with n workers, until ctx ends. fn gives the reply, whose CorrelationID is made here; nil: an empty one. Taking the request,
// sending the reply, and what fn does in tx are one transaction: all happens or nothing. Where fn returns an error, or the transaction is rolled back, the request comes
// again, as with [Consume], which says the rest.
//
// A request without a ReplyTo, or whose asker has gone, is taken all the same, and its reply is dropped.
func Reply(ctx context.Context, c *Client, address string, n int, fn func(ctx context.Context, tx *Tx, request *Delivery) (*Message, error)) error {
	return Consume(ctx, c, address, n, func(ctx context.Context, tx *Tx, request *Delivery) error {
		out, err := tx.s.replyTo(ctx, request.Message.ReplyTo)
		if err != nil {
			return err
		}
		m, err := fn(ctx, tx, request)
		if err != nil || out == nil {
			return err
		}
		if m, err = replied(request.Message, m); err != nil {
			return err
		}
		return tx.Send(ctx, out, m)
	})
}

// replied is m as the reply to a request.
func replied(request, m *Message) (*Message, error) {
	if m == nil {
		m = &Message{}
	}
	if m.encoded != nil {
		return nil, errors.New("oncemq: a message of ParseMessage can't be a reply: its CorrelationID can't be set")
	}
	r := *m
	r.CorrelationID = request.CorrelationID
	if r.CorrelationID == nil {
		r.CorrelationID = request.ID
	}
	return &r, nil
}

// replyTo is a sender to where a request wants its reply; nil: there is no such place, or none any more. It is asked for before anything is done for the request: a
// transaction that sends to an address which is gone would be rolled back, and the request come again and again.
func (s *Session) replyTo(ctx context.Context, address string) (*Sender, error) {
	if address == "" {
		return nil, nil
	}
	if _, known := s.replies[address]; !known && len(s.replies) >= maxReplyTo {
		for other, out := range s.replies {
			s.d.do(out.core.Close) // its answer is nobody's concern
			delete(s.replies, other)
			break
		}
	}
	out, err := s.kept(ctx, &s.replies, address)
	var no *Error
	if errors.As(err, &no) && (no.Condition == string(amqp.ErrCondNotFound) || no.Condition == string(amqp.ErrCondResourceDeleted)) {
		delete(s.replies, address)
		return nil, nil
	}
	return out, err
}
