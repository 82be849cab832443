package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncemq/oncemq"
)

// defaultCallTimeout limits each call of a client, unless a Workload sets another limit. resolveTimeout limits
// how long the client then tries to learn the outcome.
const (
	defaultCallTimeout = 30 * time.Second
	resolveTimeout     = 60 * time.Second
)

// sendWindow limits a producer's sends in flight.
const sendWindow = 64

// pending is a send in flight.
type pending struct {
	id      OrderID
	receipt *oncemq.Receipt
}

// produce sends numbered orders until produceUntil is closed. It returns when each outcome is known or has
// timed out.
func (d *Demo) produce(ctx context.Context, produceUntil <-chan struct{}, producer int) error {
	client, err := d.dial(ctx, "producer", producer, nil)
	if err != nil {
		return err
	}
	defer d.closeClient(client)
	session, err := client.OpenSession(ctx, nil)
	if err != nil {
		return fmt.Errorf("opening a session: %w", err)
	}
	sender, err := session.NewSender(ctx, ordersQueue, nil)
	if err != nil {
		return fmt.Errorf("attaching to %s: %w", ordersQueue, err)
	}
	window := make(chan pending, sendWindow)
	waited := make(chan struct{})
	go func() {
		defer close(waited)
		for p := range window {
			d.checker.Sent(p.id, d.sendOutcome(ctx, p.receipt))
		}
	}()
	err = d.sendOrders(ctx, produceUntil, producer, sender, window)
	close(window)
	<-waited
	return err
}

// sendOrders sends at the producer's share of the rate, and puts each send into window.
func (d *Demo) sendOrders(ctx context.Context, produceUntil <-chan struct{}, producer int, sender *oncemq.Sender,
	window chan<- pending,
) error {
	// A delayed producer catches up on at most one second of orders. It starts without a burst.
	perSecond := float64(d.cfg.Rate) / producers
	limiter := rate.NewLimiter(rate.Limit(perSecond), max(1, int(perSecond)))
	limiter.ReserveN(time.Now(), limiter.Burst())
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wait := limiter.Reserve().Delay()
		for first := true; first || d.backlogged.Load(); first = false {
			if !first {
				wait = 10 * time.Millisecond
			}
			timer.Reset(wait)
			select {
			case <-produceUntil:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			case <-timer.C:
			}
		}
		d.numbers[producer]++
		number := d.numbers[producer]
		r := record{id: OrderID{Producer: producer, Number: number}, amount: int64(1 + (number*31+producer*17)%1000)}
		d.checker.Sending(r.id)
		receipt, err := d.sendAsync(ctx, sender, r)
		if err != nil {
			return err
		}
		if receipt == nil {
			d.checker.Sent(r.id, NotDone)
			continue
		}
		window <- pending{r.id, receipt}
	}
}

// sendAsync passes one order to the client. A nil receipt means that it was never sent.
func (d *Demo) sendAsync(ctx context.Context, sender *oncemq.Sender, r record) (*oncemq.Receipt, error) {
	call, cancel := context.WithTimeout(ctx, d.callTimeout)
	defer cancel()
	receipt, err := sender.SendAsync(call, r.message())
	switch {
	case err == nil:
		return receipt, nil
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
		d.note("%v was never sent: no credit within %v", r.id, d.callTimeout)
		return nil, nil
	}
	return nil, fmt.Errorf("sending %v: %w", r.id, err)
}

// sendOutcome waits for the outcome of a send. If the first wait leaves it unknown, it counts that and waits
// again.
func (d *Demo) sendOutcome(ctx context.Context, receipt *oncemq.Receipt) Outcome {
	for i, limited := range [...]time.Duration{d.callTimeout, resolveTimeout} {
		call, cancel := context.WithTimeout(ctx, limited)
		err := receipt.Wait(call)
		cancel()
		refused := (*oncemq.Error)(nil)
		switch {
		case err == nil:
			return Done
		case errors.As(err, &refused) && !errors.Is(err, oncemq.ErrOutcomeUnknown):
			d.note("a send was refused: %v", err)
			return NotDone
		case i == 0:
			d.checker.SawUnknown()
			d.note("a send has an unknown outcome: %v", err)
		}
	}
	return Unknown
}
