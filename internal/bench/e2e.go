package bench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
)

// EndToEnd measures the time from a message's scheduled send until a consumer on another connection receives
// it. It sends at c.Rate, or 1,000 a second, and leaves other messages in the queue alone.
func EndToEnd(ctx context.Context, c Config) (Result, error) {
	cs, err := dial(ctx, c.URLs, c.Login, 2)
	if err != nil {
		return Result{}, err
	}
	defer cs.close()
	pipelines, err := openPipelines(ctx, cs[:1], c)
	if err != nil {
		return Result{}, err
	}
	run := rand.Text()
	receive, stop, err := Consume(ctx, cs[1], c.Queue, &oncemq.ReceiverOptions{Selector: "bench = '" + run + "'"})
	if err != nil {
		return Result{}, err
	}
	receipts, refused := make(chan *oncemq.Receipt, 1<<14), make(chan int)
	go func() {
		n := 0
		for r := range receipts {
			if r.Wait(ctx) != nil {
				n++
			}
		}
		refused <- n
	}()
	res, err := c.Across(ctx, func(ctx context.Context, body []byte) error {
		r, err := pipelines[0].sender.SendAsync(ctx, &oncemq.Message{Data: body, Properties: map[string]any{"bench": run}})
		if err == nil {
			receipts <- r
		}
		return err
	}, receive)
	close(receipts)
	res.Errors += <-refused
	return res, cmp.Or(err, stop())
}

// Consume opens a consumer for use by one goroutine. The messages that receive has returned are accepted in the
// background. stop waits for those acknowledgements, and returns their first error.
func Consume(ctx context.Context, c *oncemq.Client, queue string, opts *oncemq.ReceiverOptions) (receive func(context.Context) ([]byte, error), stop func() error, err error) {
	session, err := c.OpenSession(ctx, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("opening a session: %w", err)
	}
	r, err := session.NewReceiver(ctx, queue, opts)
	if err != nil {
		return nil, nil, fmt.Errorf("attaching to %s: %w", queue, err)
	}
	s, accepted := &subscriber{receiver: r, last: make(chan *oncemq.Delivery, 1)}, make(chan error, 1)
	go func() { accepted <- s.accept(ctx) }()
	return s.receive, func() error { close(s.last); return <-accepted }, nil
}

// Across measures like EndToEnd, but with any broker's client. send owns the body, which has at least 16 bytes,
// and need not wait for a confirmation. Messages from other runs that receive returns are ignored.
func (c Config) Across(ctx context.Context, send func(context.Context, []byte) error, receive func(context.Context) ([]byte, error)) (Result, error) {
	c.Rate = cmp.Or(c.Rate, 1000)
	run := []byte(rand.Text()[:8])
	body := Body(max(c.Size, 16))
	m := c.meter()
	copy(body, run)
	bound, cancel := context.WithTimeout(ctx, c.Duration+callTimeout)
	defer cancel()
	var sending sync.WaitGroup
	var sendErr, err error
	sending.Go(func() {
		for more := true; more && sendErr == nil; {
			var due time.Time
			if due, more = m.next(bound); !more {
				due = m.end // this time marks the last message
			}
			binary.BigEndian.PutUint64(body[8:], uint64(due.Sub(m.end)))
			if sendErr = send(bound, bytes.Clone(body)); sendErr != nil {
				cancel()
			}
		}
	})
	for err == nil {
		var got []byte
		if got, err = receive(bound); len(got) >= 16 && bytes.HasPrefix(got, run) {
			before := time.Duration(binary.BigEndian.Uint64(got[8:]))
			if before == 0 {
				break
			}
			m.done(m.end.Add(before), nil)
		}
	}
	sending.Wait()
	if cmp.Or(sendErr, err) != nil {
		return Result{}, fmt.Errorf("not all messages have arrived (the queue must have no other consumer): %w", cmp.Or(sendErr, err))
	}
	return m.finish(ctx, "e2e")
}
