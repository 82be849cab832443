package bench

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
)

// Send measures plain sends: from the call to the answer that it is on the disks of a
// majority, Outstanding of them under way over Connections.
func Send(ctx context.Context, c Config) (Result, error) {
	cs, err := dial(ctx, c.URLs, c.Login, min(c.Connections, c.Outstanding))
	if err != nil {
		return Result{}, err
	}
	defer cs.close()
	var addresses []string
	if c.Spread > 1 {
		for i := range c.Spread {
			addresses = append(addresses, fmt.Sprintf("%s.%d", c.Queue, i))
		}
		c.Queue = ""
	}
	lanes, err := openLanes(ctx, cs, c)
	if err != nil {
		return Result{}, err
	}
	for _, l := range lanes {
		l.addresses = addresses
	}
	lanes[0].run(ctx, endless(), len(addresses)) // makes the queues
	m := c.meter()
	var wg sync.WaitGroup
	for _, l := range lanes {
		wg.Go(func() { l.run(ctx, m, -1) })
	}
	wg.Wait()
	return m.finish(ctx, fmt.Sprintf("send %d", c.Outstanding))
}

// Fill puts about n messages into c.Queue as fast as it can.
func Fill(ctx context.Context, c Config, n int) error {
	c.Outstanding = max(256, c.Outstanding)
	cs, err := dial(ctx, c.URLs, c.Login, 4)
	if err != nil {
		return err
	}
	defer cs.close()
	lanes, err := openLanes(ctx, cs, c)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	for _, l := range lanes {
		wg.Go(func() { l.run(ctx, endless(), n/len(lanes)+1) })
	}
	wg.Wait()
	for _, l := range lanes {
		if l.failed != nil {
			return fmt.Errorf("filling %s: %w", c.Queue, l.failed)
		}
	}
	time.Sleep(settle)
	return ctx.Err()
}

// lane is one sender with a window of sends under way.
type lane struct {
	sender *oncemq.Sender
	window int
	body   []byte
	// addresses get the messages in turn where the sender is an anonymous one; nil: it isn't.
	addresses []string
	// properties and expires are the messages'; nil and the zero time: none.
	properties map[string]any
	expires    time.Time
	failed     error // the first error
}

// flight is one send under way.
type flight struct {
	receipt *oncemq.Receipt
	since   time.Time
}

// openLanes opens one sender on each connection.
func openLanes(ctx context.Context, cs clients, c Config) ([]*lane, error) {
	var lanes []*lane
	for _, client := range cs {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		session, err := client.OpenSession(call, nil)
		if err != nil {
			return nil, fmt.Errorf("opening a session: %w", err)
		}
		sender, err := session.NewSender(call, c.Queue, nil)
		if err != nil {
			return nil, fmt.Errorf("attaching to %s: %w", c.Queue, err)
		}
		lanes = append(lanes, &lane{sender: sender, window: max(1, c.Outstanding/len(cs)), body: Body(c.Size)})
	}
	return lanes, nil
}

// message is the lane's nth.
func (l *lane) message(n int) *oncemq.Message {
	m := oncemq.NewMessage(l.body)
	m.Properties, m.ExpiresAt = l.properties, l.expires
	if l.addresses != nil {
		m.To = l.addresses[n%len(l.addresses)]
	}
	return m
}

// run sends until the meter's end, or count messages where that isn't negative.
func (l *lane) run(ctx context.Context, m *Meter, count int) {
	if count < 0 { // one deadline for all costs less than the client's own for each
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, m.end.Add(callTimeout))
		defer cancel()
	}
	if n := 0; l.window == 1 && count < 0 {
		m.repeat(ctx, func(ctx context.Context) error { n++; return l.sender.Send(ctx, l.message(n)) })
		return
	}
	places, flights := make(chan struct{}, l.window), make(chan flight, l.window)
	var refused error
	var wg sync.WaitGroup
	wg.Go(func() {
		for f := range flights {
			err := f.receipt.Wait(ctx)
			m.done(f.since, err)
			refused = cmp.Or(refused, err)
			<-places
		}
	})
	for n := 0; n != count; n++ {
		places <- struct{}{}
		due, ok := m.next(ctx)
		if !ok {
			break
		}
		receipt, err := l.sender.SendAsync(ctx, l.message(n))
		if l.failed = err; err != nil {
			m.errors.Add(1)
			break
		}
		flights <- flight{receipt, due}
	}
	close(flights)
	wg.Wait()
	l.failed = cmp.Or(l.failed, refused)
}
