package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

// curve is one OncemQ workload, measured on a new cluster for each value in at of one parameter.
type curve struct {
	name, title, x string
	at             []int
	run            func(t *trial, x int) bench.Result
}

func (t *trial) send() bench.Result { return must(bench.Send(t.ctx, t.Config)) }

var curves = []curve{
	{
		"producers", "Sends, each producer waiting for its confirmation", "producers, one connection each",
		[]int{1, 4, 16, 64, 256, 1024},
		func(t *trial, x int) bench.Result {
			t.Connections, t.Outstanding = x, x
			return t.send()
		},
	},
	{"consumers", "Receives, each consumer waiting for its accept", "consumers, on up to 16 connections", []int{1, 4, 16, 64, 256, 1024}, func(t *trial, x int) bench.Result {
		t.Sessions = x
		return must(bench.Recv(t.ctx, t.Config))
	}},
	{
		"connections", "Sends, 2,000 in flight", "connections",
		[]int{1, 10, 100, 500, 2000},
		func(t *trial, x int) bench.Result {
			t.Connections, t.Outstanding = x, 2000
			return t.send()
		},
	},
	{"size", "Pipelined sends by size", "bytes", []int{100, 1 << 10, 8 << 10, 64 << 10, 1 << 20}, func(t *trial, x int) bench.Result {
		t.Size, t.Outstanding = x, min(t.Outstanding, 16<<20/x)
		return t.send()
	}},
	{"queues", "Pipelined sends to many queues", "queues", []int{1, 100, 1000, 10_000}, func(t *trial, x int) bench.Result {
		t.Spread = x
		return t.send()
	}},
	{
		"transaction", "Sends in transactions, 16 sessions (latency is per transaction)", "sends per transaction",
		[]int{1, 10, 100, 1000},
		func(t *trial, x int) bench.Result {
			t.Batch = x
			r := must(bench.Tx(t.ctx, t.Config))
			r.PerS *= float64(x)
			return r
		},
	},
}

var (
	loadCurve = curve{
		name: "load", title: "Latency of sends, measured from their scheduled time",
		x: "% of the highest rate", at: []int{25, 50, 75, 90},
	}
	backlogCurve = curve{name: "backlog", title: "Pipelined sends of 100 bytes to a deep queue", x: "millions waiting, at least", at: []int{0, 1, 3, 10}}
)

// measureCurve runs each point of a curve, and then stops the cluster. If before is not nil, it prepares each
// point and is not measured.
func (r *results) measureCurve(o *cluster, c curve, before func(x int)) {
	defer o.stop()
	r.Curves[c.name] = nil
	for _, x := range c.at {
		if before != nil {
			before(x)
		}
		point := runTrial(o, fmt.Sprint(x), func(t *trial) bench.Result {
			t.profile(fmt.Sprint(c.name, " ", x))
			return c.run(t, x)
		})
		point.X = float64(x)
		r.Curves[c.name] = append(r.Curves[c.name], point)
	}
}

func (r *results) curves() {
	for _, c := range curves {
		r.measureCurve(startOurs(3), c, nil)
	}
	o, c := startOurs(3), loadCurve
	highest := runTrial(o, "highest", (*trial).send).PerS
	c.run = func(t *trial, x int) bench.Result { t.Rate = int(highest) * x / 100; return t.send() }
	r.measureCurve(o, c, nil)

	r.Curves["nodes"] = nil
	for i, where := range []string{"one node", "leader of three", "follower"} {
		o := startOurs(min(1+2*i, 3))
		for _, w := range workloads[:3] {
			r.Curves["nodes"] = append(r.Curves["nodes"], runTrial(o, w.id+", "+where, func(t *trial) bench.Result {
				t.urls, t.URLs = t.urls[i/2:], t.urls[i/2]
				if w.id == "W2" {
					return t.send() // unlike t.do, send reports latencies
				}
				return t.do(w, ours)
			}))
		}
		o.stop()
	}
}

func (r *results) backlog() {
	o := startOurs(3)
	c := backlogCurve
	waiting := 0
	c.run = func(t *trial, _ int) bench.Result {
		deep := *t
		deep.Queue, deep.Size = "deep", 100
		res := deep.send()
		waiting += int(res.Total)
		return res
	}
	r.measureCurve(o, c, func(millions int) {
		if missing := millions*1e6 - waiting; missing > 0 {
			fillDeep(o.create("")[0], "deep", missing)
			waiting += missing
		}
	})
}

// overload measures a bystander that commits 50 times a second: alone, during sends at the highest rate, during
// an offer of ten times that rate, and right afterwards. Each of the two loads gets a new cluster, because a
// queue's depth has a cost of its own.
func (r *results) overload() {
	r.Overload = nil
	offer := 0
	for _, name := range []string{"highest rate", "tenfold offer"} {
		o := startOurs(3)
		var seen []run
		load := runTrial(o, "sends, "+name, func(t *trial) bench.Result {
			t.Duration *= 3
			bystand := func(when string, over time.Duration) {
				res := must(bench.Tx(t.ctx, bench.Config{URLs: t.urls[0], Queue: "bystander", Size: size, Connections: 1, Sessions: 32, Rate: 50, Duration: over}))
				res.Name = "bystander " + when
				res.Rates = nil
				res.Tail = nil
				seen = append(seen, run{Result: res})
			}
			t.Rate = offer
			if offer == 0 {
				bystand("alone", *duration)
			} else {
				t.Outstanding = 16 * 10_000 // only credit limits the senders
				defer bystand("just after the overload", *duration)
			}
			var beside sync.WaitGroup
			defer beside.Wait()
			beside.Go(func() { bystand("during the "+name, t.Duration) })
			return t.send()
		})
		offer, r.Overload = 10*int(load.PerS), append(append(r.Overload, load), seen...)
		o.stop()
	}
}
