package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
)

// Before a run that consumes messages, the queue is filled with at most fillRate messages, or fillBytes, for
// each second of the run. A faster run empties the queue and ends early.
const (
	fillRate  = 20_000
	fillBytes = 200 << 20
)

var errEmptied = errors.New("the queue is empty")

// onFilled fills the queue and then measures like onSessions. Each call of the operation gets the queue's next
// message.
func (c Config) onFilled(ctx context.Context, name string, open func(context.Context, *oncemq.Session) (func(context.Context, *oncemq.Delivery) error, error)) (Result, error) {
	const prefetched = 100 // by each session
	rate := cmp.Or(c.Rate, min(fillRate, 5000*c.Sessions, fillBytes/max(1, c.Size)))
	count := int64(float64(rate)*(c.Duration+warmUp).Seconds()) + 1
	if err := Fill(ctx, c, int(count)+prefetched*c.Sessions); err != nil {
		return Result{}, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var taken atomic.Int64
	res, err := c.onSessions(ctx, fmt.Sprint(name, " ", c.Sessions), func(ctx context.Context, s *oncemq.Session) (Op, error) {
		receiver, err := s.NewReceiver(ctx, c.Queue, nil)
		if err != nil {
			return nil, err
		}
		work, err := open(ctx, s)
		return func(ctx context.Context) error {
			if taken.Add(1) > count {
				cancel(errEmptied)
			}
			d, err := receiver.Receive(ctx)
			if err != nil {
				return err
			}
			return work(ctx, d)
		}, err
	})
	if errors.Is(context.Cause(ctx), errEmptied) && res.PerS > 0 {
		return res, nil
	}
	return res, cmp.Or(context.Cause(ctx), err)
}

// Recv measures receiving and accepting a message on each of c.Sessions sessions. Each accept waits for its
// answer.
func Recv(ctx context.Context, c Config) (Result, error) {
	return c.onFilled(ctx, "recv", func(context.Context, *oncemq.Session) (func(context.Context, *oncemq.Delivery) error, error) {
		return func(ctx context.Context, d *oncemq.Delivery) error { return d.Accept(ctx) }, nil
	})
}

// Tx measures transactions of c.Batch sends on each of c.Sessions sessions.
func Tx(ctx context.Context, c Config) (Result, error) {
	body := Body(c.Size)
	return c.onSessions(ctx, fmt.Sprintf("tx %d", c.Sessions), func(ctx context.Context, s *oncemq.Session) (Op, error) {
		sender, err := s.NewSender(ctx, c.Queue, nil)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) error {
			return s.InTx(ctx, func(tx *oncemq.Tx) (err error) {
				for i := 0; i < max(1, c.Batch) && err == nil; i++ {
					err = tx.Send(ctx, sender, oncemq.NewMessage(body))
				}
				return err
			})
		}, nil
	})
}

// Transfer measures transactions that receive one message and send one, on each of c.Sessions sessions.
func Transfer(ctx context.Context, c Config) (Result, error) {
	return c.onFilled(ctx, "transfer", func(ctx context.Context, s *oncemq.Session) (func(context.Context, *oncemq.Delivery) error, error) {
		sender, err := s.NewSender(ctx, c.Queue+".to", nil)
		return func(ctx context.Context, d *oncemq.Delivery) error {
			return s.InTx(ctx, func(tx *oncemq.Tx) error {
				return errors.Join(tx.Accept(d), tx.Send(ctx, sender, &oncemq.Message{Data: d.Message.Data}))
			})
		}, err
	})
}

// onSessions measures an operation on c.Sessions sessions, spread over c.Connections connections.
func (c Config) onSessions(ctx context.Context, name string, open func(ctx context.Context, s *oncemq.Session) (Op, error)) (Result, error) {
	cs, err := dial(ctx, c.URLs, c.Login, min(c.Connections, c.Sessions))
	if err != nil {
		return Result{}, err
	}
	defer cs.close()
	return c.Measure(ctx, name, c.Sessions, func(i int) (Op, error) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		s, err := cs[i%len(cs)].OpenSession(call, nil)
		if err != nil {
			return nil, fmt.Errorf("opening a session: %w", err)
		}
		op, err := open(call, s)
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) error {
			call, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			return op(call)
		}, nil
	})
}

// Raw measures replication alone, without clients. The leader runs the benchmark in its own process.
func Raw(ctx context.Context, c Config) (Result, error) {
	leader, err := findLeader(ctx, c.Admin)
	if err != nil {
		return Result{}, err
	}
	return postRaw(ctx, leader, c)
}

// settle is a pause in which the cluster finishes earlier work, such as closing connections or deleting a
// queue.
const settle = 500 * time.Millisecond
