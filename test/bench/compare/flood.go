package main

import (
	"context"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

// quietPause is the quiet client's pause after each confirmed send.
const quietPause = 10 * time.Millisecond

// floodBesideQuiet returns the rate of pipelined sends, with the latencies of a quiet client of another queue.
func (t *trial) floodBesideQuiet() bench.Result {
	quiet := *t
	quiet.Queue += "quiet"
	if k, ok := t.broker.(*kafka); ok {
		k.addTopic(quiet.Queue) // removed with the first
	} else {
		quiet.urls = t.broker.create(quiet.Queue)
		defer t.broker.remove(quiet.Queue)
	}
	defer quiet.closeClients()
	send := quiet.op(singleSend)
	check(send(t.ctx))

	flooding, stop := context.WithCancel(t.ctx)
	defer stop()
	latencies := make(chan []int64, 1)
	watch := t.Watch
	t.Watch = func(m *bench.Meter) {
		watch(m)
		time.AfterFunc(time.Until(m.Begin()), t.guard(func() {
			defer close(latencies)
			latencies <- timeQuietSends(flooding, send)
		}))
	}
	defer t.keepDrained()()
	result := t.measure(func(int) bench.Op { return t.op(flood) })
	stop()
	all := <-latencies
	return bench.Result{
		PerS: result.PerS, Errors: result.Errors,
		P50: all[len(all)/2], P99: all[len(all)*99/100], Max: all[len(all)-1],
	}
}

// timeQuietSends sends until flooding ends, and returns the sorted latencies in µs.
func timeQuietSends(flooding context.Context, send bench.Op) (all []int64) {
	for flooding.Err() == nil {
		began := time.Now()
		check(send(context.WithoutCancel(flooding)))
		all = append(all, time.Since(began).Microseconds())
		<-time.After(quietPause)
	}
	slices.Sort(all)
	return all
}
