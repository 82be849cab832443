package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
)

// probeEvery is the interval between a probe's sends. Ten seconds then give enough samples for a 99.9th
// percentile.
const probeEvery = 4 * time.Millisecond

// Probe is the latency of small sends to a separate queue while the node does other work. The sends follow a
// fixed schedule without waiting for answers, and each latency counts from the scheduled time.
type Probe struct {
	Sends  int   `json:"sends"`
	P50    int64 `json:"p50_us"`
	P999   int64 `json:"p999_us"`
	Max    int64 `json:"max_us"`
	Errors int   `json:"errors"`
}

// prober sends a probe's messages until it is stopped.
type prober struct {
	client *oncemq.Client
	sender *oncemq.Sender
	stop   context.CancelFunc
	done   chan struct{}
	took   histogram // µs
	errors atomic.Int64
}

// startProbe starts sending to queue in the background.
func startProbe(ctx context.Context, urls, queue string) (*prober, error) {
	cs, err := dial(ctx, urls, nil, 1)
	if err != nil {
		return nil, err
	}
	pipelines, err := openPipelines(ctx, cs, Config{Queue: queue, Outstanding: 1, Connections: 1})
	if err != nil {
		cs.close()
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	p := &prober{client: cs[0], sender: pipelines[0].sender, stop: stop, done: make(chan struct{})}
	// covers a minute without answers; later sends wait, and that counts as latency
	pending := make(chan pendingSend, 1<<14)
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		p.answers(pending)
	}()
	go func() {
		defer close(p.done)
		p.send(ctx, pending)
		close(pending)
		<-answered
	}()
	return p, nil
}

func (p *prober) send(ctx context.Context, pending chan<- pendingSend) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for due := time.Now(); ; due = due.Add(probeEvery) {
		timer.Reset(time.Until(due))
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		receipt, err := p.sender.SendAsync(context.WithoutCancel(ctx), oncemq.NewMessage([]byte("probe")))
		if err != nil {
			p.errors.Add(1)
			return
		}
		pending <- pendingSend{receipt, due}
	}
}

func (p *prober) answers(pending <-chan pendingSend) {
	for f := range pending {
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		err := f.receipt.Wait(ctx)
		cancel()
		if err != nil {
			p.errors.Add(1)
			continue
		}
		p.took.add(time.Since(f.since).Microseconds())
	}
}

// end stops the probe and returns its figures.
func (p *prober) end() (Probe, error) {
	p.stop()
	<-p.done
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	seen := Probe{Sends: int(p.took.count.Load()), P50: p.took.quantile(.5), P999: p.took.quantile(.999), Max: p.took.max.Load(), Errors: int(p.errors.Load())}
	if err := p.client.Close(ctx); err != nil {
		return seen, fmt.Errorf("closing the probe's connection: %w", err)
	}
	return seen, nil
}
