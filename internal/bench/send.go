package bench

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
)

// Send measures sends outside transactions, from the call until the broker confirms that a majority has the
// message on disk. It keeps c.Outstanding sends in flight over c.Connections connections.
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
	pipelines, err := openPipelines(ctx, cs, c)
	if err != nil {
		return Result{}, err
	}
	for _, l := range pipelines {
		l.addresses = addresses
	}
	pipelines[0].run(ctx, endless(), len(addresses)) // creates the queues
	m := c.meter()
	var wg sync.WaitGroup
	for _, l := range pipelines {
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
	pipelines, err := openPipelines(ctx, cs, c)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	for _, l := range pipelines {
		wg.Go(func() { l.run(ctx, endless(), n/len(pipelines)+1) })
	}
	wg.Wait()
	for _, l := range pipelines {
		if l.failed != nil {
			return fmt.Errorf("filling %s: %w", c.Queue, l.failed)
		}
	}
	time.Sleep(settle)
	return ctx.Err()
}

// pipeline is one sender with a window of sends in flight.
type pipeline struct {
	sender *oncemq.Sender
	window int
	body   []byte
	// addresses get the messages in turn. It is nil unless the sender uses the anonymous relay.
	addresses []string
	// properties and expires are set on every message, unless they are zero.
	properties map[string]any
	expires    time.Time
	failed     error // the first error
}

// pendingSend is a send that awaits its confirmation.
type pendingSend struct {
	receipt *oncemq.Receipt
	since   time.Time
}

// openPipelines opens one sender on each connection.
func openPipelines(ctx context.Context, cs clients, c Config) ([]*pipeline, error) {
	var pipelines []*pipeline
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
		pipelines = append(pipelines, &pipeline{sender: sender, window: max(1, c.Outstanding/len(cs)), body: Body(c.Size)})
	}
	return pipelines, nil
}

// message returns the pipeline's nth message.
func (l *pipeline) message(n int) *oncemq.Message {
	m := oncemq.NewMessage(l.body)
	m.Properties, m.ExpiresAt = l.properties, l.expires
	if l.addresses != nil {
		m.To = l.addresses[n%len(l.addresses)]
	}
	return m
}

// run sends count messages, or sends until the run ends if count is negative.
func (l *pipeline) run(ctx context.Context, m *Meter, count int) {
	if count < 0 { // one shared deadline is cheaper than the client's default deadline for each send
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, m.end.Add(callTimeout))
		defer cancel()
	}
	if n := 0; l.window == 1 && count < 0 {
		m.repeat(ctx, func(ctx context.Context) error { n++; return l.sender.Send(ctx, l.message(n)) })
		return
	}
	places, pending := make(chan struct{}, l.window), make(chan pendingSend, l.window)
	var refused error
	var wg sync.WaitGroup
	wg.Go(func() {
		for f := range pending {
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
		l.failed = err
		if err != nil {
			m.errors.Add(1)
			break
		}
		pending <- pendingSend{receipt, due}
	}
	close(pending)
	wg.Wait()
	l.failed = cmp.Or(l.failed, refused)
}
