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

// fanWindow is how many messages the publisher may be ahead of what all subscribers together have had.
const fanWindow = 256

// fan is what the publisher and its subscribers share.
type fan struct {
	*Meter
	// published are the times at which the last fanWindow messages and more were sent, in ns since begin, by their numbers: a subscriber gets all in their order.
	published [4 * fanWindow]atomic.Int64
	received  atomic.Int64  // by all subscribers
	moved     chan struct{} // capacity 1: received has grown by a good part of the window
}

// subscriber is one of them.
type subscriber struct {
	receiver *oncemq.Receiver
	last     chan *oncemq.Delivery // capacity 1: the latest that nobody has accepted yet
	failed   error
}

// FanOut measures deliveries of one publisher's messages to Subscribers volatile subscriptions of a topic, each accepted, over Connections connections: from the call
// that sends to the return of Receive.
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
	lanes, err := openLanes(ctx, cs[:1], c)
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
	err = f.publish(ctx, lanes[0], len(subs))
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

// publish sends until the end, not further ahead of the subscribers than the window.
func (f *fan) publish(ctx context.Context, l *lane, subscribers int) error {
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

// receive gives the next body, and leaves its delivery to accept.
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

// accept accepts all that was received, as much at a time as has come meanwhile, until last is closed.
func (s *subscriber) accept(ctx context.Context) (first error) {
	for d := range s.last {
		if err := s.receiver.AcceptThrough(ctx, d); ctx.Err() == nil {
			first = cmp.Or(first, err)
		}
	}
	return first
}
