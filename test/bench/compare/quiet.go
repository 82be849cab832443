package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/bench"
)

// besideQuiet returns the rate of a flood, with the latencies of a quiet client of another queue.
//
// The quiet client is a child process. It answers its start once it has begun to send. It then gets the beginning
// and the end of the measured time, in Unix µs, and answers with the latencies in between.
func (t *trial) besideQuiet(row string, flood func() bench.Result) bench.Result {
	quiet, remove := t.quietQueue()
	defer remove()
	var c *child
	if library := javaClient(row); library != "" {
		c = jvmOf(library, "quiet")
		unpaced := 1
		if t.warmUp {
			unpaced = 3000
		}
		c.ask(nil, "quiet", quiet.javaURLs("tcp://%s"), quiet.Queue, 1, 0, unpaced)
	} else {
		c = startChild(must(os.Executable()), "-quiet", strings.TrimPrefix(row, former))
		defer c.kill()
		c.ask(nil, quiet.Queue, strings.Join(quiet.urls, "|"))
	}
	spare := context.AfterFunc(t.ctx, c.kill) // after a failure, a JVM would still be sending
	flooded := flood()
	t.span.end()
	from, to := t.span.times()
	r := c.ask(nil, from.UnixMicro(), to.UnixMicro())
	spare()
	r.PerS = flooded.PerS
	r.Errors = flooded.Errors
	return r
}

// quietQueue creates a second queue, and returns a trial on it.
func (t *trial) quietQueue() (quiet *trial, remove func()) {
	quiet = new(*t)
	quiet.Queue += "quiet"
	quiet.clients = nil
	if k, ok := t.broker.(*kafka); ok {
		k.addTopic(quiet.Queue)
		return quiet, func() {} // it is removed with the first
	}
	quiet.urls = t.broker.create(quiet.Queue)
	return quiet, func() { t.broker.remove(quiet.Queue) }
}

// runQuietClient is the child process of besideQuiet, for a row with a Go client.
func runQuietClient(row string) {
	dialers := map[string]dialer{
		ours: &cluster{}, rabbit: rabbits{}, stream: &natsCluster{}, kafkaSynced: &kafka{}, kafkaLazy: &kafka{},
	}
	var queue, urls string
	must(fmt.Scanln(&queue, &urls))
	c := dialers[row].dial(strings.Split(urls, "|"), queue)
	body := bench.Body(size)
	send := func() { check(must(c.send(ctx, body))(ctx)) }
	send()
	fmt.Println("{}")

	var from, to int64
	told := make(chan struct{})
	go func() {
		must(fmt.Scanln(&from, &to))
		close(told)
	}()
	var all []int64
	for began, took := range timeSendsUntil(told, send) {
		if from <= began && began <= to {
			all = append(all, took)
		}
	}
	slices.Sort(all)
	c.close()
	check(json.NewEncoder(os.Stdout).Encode(latencies(all)))
}

// timeSendsUntil returns the µs that each send took, by its beginning in Unix µs.
func timeSendsUntil(stop <-chan struct{}, send func()) map[int64]int64 {
	all := map[int64]int64{}
	for {
		began := time.Now()
		send()
		all[began.UnixMicro()] = time.Since(began).Microseconds()
		select {
		case <-stop:
			return all
		case <-time.After(quietPause):
		}
	}
}

func latencies(sorted []int64) bench.Result {
	return bench.Result{P50: sorted[len(sorted)/2], P99: sorted[len(sorted)*99/100], Max: sorted[len(sorted)-1]}
}
