package main

import (
	"context"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/bench"
)

// quietPause is the quiet client's pause after each confirmed send.
const quietPause = 10 * time.Millisecond

// floodBesideQuiet returns the rate of pipelined sends, with the latencies of a quiet client in this process.
func (t *trial) floodBesideQuiet() bench.Result {
	quiet, remove := t.quietQueue()
	defer remove()
	defer quiet.closeClients()
	send := quiet.op(singleSend)
	check(send(t.ctx))

	flooding, stop := context.WithCancel(t.ctx)
	defer stop()
	timed := make(chan []int64, 1)
	watch := t.Watch
	t.Watch = func(m *bench.Meter) {
		watch(m)
		time.AfterFunc(time.Until(m.Begin()), t.guard(func() {
			defer close(timed)
			timed <- timeQuietSends(flooding, send)
		}))
	}
	defer t.keepReceiving(drainers, func() {})()
	result := t.measure(func(int) bench.Op { return t.op(flood) })
	stop()
	r := latencies(<-timed)
	r.PerS = result.PerS
	r.Errors = result.Errors
	return r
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
