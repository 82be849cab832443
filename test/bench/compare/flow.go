package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/bench"
)

// flow describes a workload whose rate counts the messages that its consumers receive.
type flow struct {
	consumers int
	copies    int // the number of consumers that receive each message
	ahead     int // the most messages that have been sent and not yet received
	size      int // of a body
	rate      int // of all senders together, or 0 for as fast as they can
}

// flow measures the rate at which the consumers receive. The senders pipeline their sends.
func (t *trial) flow(f flow) bench.Result {
	t.Size = f.size
	t.Rate = f.rate
	places := make(chan struct{}, f.ahead)
	var received atomic.Int64
	defer t.keepReceiving(f.consumers, func() {
		if received.Add(1)%int64(f.copies) == 0 {
			select {
			case <-places:
			default: // the first message has taken no place
			}
		}
	})()
	check(t.op(singleSend)(t.ctx)) // once this has arrived, every consumer is ready
	until(func() error {
		if got := received.Load(); got < int64(f.copies) {
			return fmt.Errorf("%d of %d copies of the first message have arrived", got, f.copies)
		}
		return nil
	})
	counts := make(chan int64, 2)
	count := func() { counts <- received.Load() }
	watch := t.Watch
	t.Watch = func(m *bench.Meter) {
		watch(m)
		time.AfterFunc(time.Until(m.Begin()), count)
		time.AfterFunc(time.Until(m.Begin())+t.Duration, count)
	}
	sends := t.measure(func(int) bench.Op {
		send := t.op(flood)
		return func(ctx context.Context) error {
			select {
			case places <- struct{}{}:
				return send(ctx)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	first := <-counts
	return bench.Result{PerS: float64(<-counts-first) / t.Duration.Seconds(), Errors: sends.Errors}
}

// consumers returns new connections that will receive.
func (t *trial) consumers(count int) (all []receiver) {
	if s, ok := t.broker.(subscribable); ok {
		all = s.subscribe(t.urls, t.Queue, count)
		t.clients = append(t.clients, all...)
		return all
	}
	for range count {
		all = append(all, t.dial())
	}
	return all
}

// keepReceiving starts consumers that call received for each message, and returns a function that stops them.
func (t *trial) keepReceiving(count int, received func()) (stop func()) {
	return t.receiveWith(t.consumers(count), received)
}

func (t *trial) receiveWith(consumers []receiver, received func()) (stop func()) {
	running, cancel := context.WithCancel(t.ctx)
	var wg sync.WaitGroup
	for _, c := range consumers {
		wg.Go(t.guard(func() {
			for running.Err() == nil {
				if _, err := c.receive(running); running.Err() == nil {
					check(err)
					received()
				}
			}
		}))
	}
	return func() { cancel(); wg.Wait() }
}
