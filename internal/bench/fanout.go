package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
)

// fanWindow is the number of messages by which the publisher may be ahead of the average subscriber.
const fanWindow = 256

// fan is the state that the publisher and its subscribers share.
type fan struct {
	*Meter
	// published is a ring of send times in ns since begin, indexed by message number. A subscriber receives all
	// messages in order, so it knows each one's number.
	published [4 * fanWindow]atomic.Int64
	received  atomic.Int64  // by all subscribers
	moved     chan struct{} // capacity 1; signals that the subscribers have advanced by an eighth of the window
}

// subscriber is a receiver whose messages are accepted in the background.
type subscriber struct {
	receiver *oncemq.Receiver
	last     chan *oncemq.Delivery // capacity 1; the newest delivery that is not yet accepted
	failed   error
}

// FanOut measures the delivery of one publisher's messages to c.Subscribers non-durable subscriptions of a
// topic, over c.Connections connections. The latency runs from the send call until Receive returns, and every
// message is accepted.
func FanOut(ctx context.Context, c Config) (Result, error) {
	if err := within(bounded{"subscribers", c.Subscribers, 1, 10_000}); err != nil {
		return Result{}, err
	}
	cs, err := dial(ctx, c.URLs, c.Login, min(c.Connections, c.Subscribers)+1)
	if err != nil {
		return Result{}, err
	}
	defer cs.close()
	subs, err := c.subscribe(ctx, cs[1:])
	if err != nil {
		return Result{}, err
	}
	pipelines, err := openPipelines(ctx, cs[:1], c)
	if err != nil {
		return Result{}, err
	}
	f := &fan{Meter: c.meter(), moved: make(chan struct{}, 1)}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range subs {
		wg.Go(func() { s.run(ctx, f, len(subs)); close(s.last) })
		wg.Go(func() {
			if s.accept(ctx) != nil {
				f.errors.Add(1)
			}
		})
	}
	err = f.publish(ctx, pipelines[0], len(subs))
	cancel()
	wg.Wait()
	for _, s := range subs {
		err = errors.Join(err, s.failed)
	}
	return f.Result(fmt.Sprintf("fanout %d", len(subs))), err
}

// subscribe opens the subscriptions, on one session for each connection.
func (c Config) subscribe(ctx context.Context, cs clients) ([]*subscriber, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	sessions := make([]*oncemq.Session, len(cs))
	for i, client := range cs {
		var err error
		if sessions[i], err = client.OpenSession(ctx, nil); err != nil {
			return nil, fmt.Errorf("opening a session: %w", err)
		}
	}
	subs := make([]*subscriber, c.Subscribers)
	for i := range subs {
		r, err := sessions[i%len(sessions)].NewReceiver(ctx, c.Queue, &oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{}, Prefetch: 2 * fanWindow})
		if err != nil {
			return nil, fmt.Errorf("subscribing to %s: %w", c.Queue, err)
		}
		subs[i] = &subscriber{receiver: r, last: make(chan *oncemq.Delivery, 1)}
	}
	return subs, nil
}

// publish sends until the run ends, and stays at most fanWindow messages ahead of the subscribers.
func (f *fan) publish(ctx context.Context, l *pipeline, subscribers int) error {
	receipts := make(chan *oncemq.Receipt, fanWindow)
	answered := make(chan error, 1)
	go func() {
		var first error
		for r := range receipts {
			if err := r.Wait(ctx); err != nil && first == nil {
				first = err
			}
		}
		answered <- first
	}()
	var err error
	for n := int64(0); err == nil && time.Now().Before(f.end); n++ {
		for n-f.received.Load()/int64(subscribers) >= fanWindow && err == nil {
			select {
			case <-f.moved:
			case <-ctx.Done():
				err = ctx.Err()
			case <-time.After(callTimeout):
				err = fmt.Errorf("subscribers got nothing for %v", callTimeout)
			}
		}
		if err != nil {
			break
		}
		f.published[n%int64(len(f.published))].Store(int64(time.Since(f.begin)))
		var r *oncemq.Receipt
		if r, err = l.sender.SendAsync(ctx, oncemq.NewMessage(l.body)); err == nil {
			receipts <- r
		}
	}
	close(receipts)
	return errors.Join(err, <-answered)
}

// run receives until ctx ends.
func (s *subscriber) run(ctx context.Context, f *fan, subscribers int) {
	for n := int64(0); ; n++ {
		if _, err := s.receive(ctx); err != nil {
			if ctx.Err() == nil {
				s.failed = err
			}
			return
		}
		f.done(f.begin.Add(time.Duration(f.published[n%int64(len(f.published))].Load())), nil)
		if f.received.Add(1)%int64(subscribers*fanWindow/8) == 0 {
			select {
			case f.moved <- struct{}{}:
			default:
			}
		}
	}
}

// receive returns the next body, and passes its delivery to the accept goroutine.
func (s *subscriber) receive(ctx context.Context) ([]byte, error) {
	d, err := s.receiver.Receive(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case <-s.last:
	default:
	}
	s.last <- d
	return d.Message.Data, nil
}

// accept acknowledges the received messages until s.last is closed, with one call for all that arrived since
// the previous one. It returns the first error.
func (s *subscriber) accept(ctx context.Context) (first error) {
	for d := range s.last {
		if err := s.receiver.AcceptThrough(ctx, d); ctx.Err() == nil {
			first = cmp.Or(first, err)
		}
	}
	return first
}
