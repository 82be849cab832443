package goclient

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// caller makes one call after another.
type caller struct {
	session   *oncemq.Session
	out, held *oncemq.Sender
	empty     *oncemq.Receiver
	requester *oncemq.Requester
}

// Topics without subscriptions keep the node's memory level too.
func newCaller(ctx context.Context, client *oncemq.Client) *caller {
	session := must(client.OpenSession(ctx, nil))
	return &caller{
		session:   session,
		out:       must(session.Sender(ctx, "topic://memory.out")),
		held:      must(session.Sender(ctx, "memory.held")),
		empty:     must(session.NewReceiver(ctx, "memory.empty", nil)),
		requester: must(client.NewRequester(ctx, "topic://memory.unanswered")),
	}
}

// call makes the call with that number. Those that cannot succeed end by a time-out or a cancellation, in turn.
func (c *caller) call(ctx context.Context, number int) {
	const kinds = 5
	brief, cancel := context.WithTimeout(ctx, 4*time.Millisecond)
	defer cancel()
	if number/kinds%2 == 1 {
		defer time.AfterFunc(2*time.Millisecond, cancel).Stop()
	}
	m := oncemq.NewMessage(make([]byte, 100))
	switch number % kinds {
	case 0:
		check(c.out.Send(ctx, m))
	case 1:
		check(c.session.InTx(ctx, func(tx *oncemq.Tx) error { return tx.Send(ctx, c.out, m) }))
	case 2:
		_ = c.held.Send(brief, m)
	case 3:
		_, _ = c.empty.Receive(brief)
	default:
		_, _ = c.requester.Request(brief, m)
	}
}

// BenchmarkMemoryOverCalls reports by how much the live heap grows over 100,000 calls, after 10,000 to warm up.
func BenchmarkMemoryOverCalls(b *testing.B) {
	ctx := b.Context()
	cluster.CLI(b, shared.Nodes()[0].Admin, "", "policy", "set", "memory.held", "max-messages=1", "when-full=hold")
	client := must(oncemq.Dial(ctx, shared.URLs(0), nil))
	callers := make([]*caller, 50)
	for i := range callers {
		callers[i] = newCaller(ctx, client)
	}
	heapAfter := func(calls int) float64 {
		var running sync.WaitGroup
		for _, c := range callers {
			running.Go(func() {
				for number := range calls / len(callers) {
					c.call(ctx, number)
				}
			})
		}
		running.Wait()
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	before := heapAfter(10_000)
	var after float64
	for b.Loop() {
		after = heapAfter(100_000)
	}
	b.ReportMetric((after-before)/1024, "KiB-grown")
	check(client.Close(ctx))
}
