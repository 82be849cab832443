package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

const (
	size   = 1024
	window = 64
	batch  = 10
)

// broker is a running cluster.
type broker interface {
	// create makes a queue, and gives the URLs of the nodes, its leader's first.
	create(queue string) []string
	remove(queue string)
	pids() []int
}

// mortal is a broker whose leader can be killed.
type mortal interface {
	// doom gives the pid of the leader of the last queue; revive starts it again, and waits until it has its copy.
	doom() (pid int, revive func())
}

// dialer is a broker with a Go client.
type dialer interface {
	dial(urls []string, queue string) client
}

// mover is a client that can receive a message, send it to the same queue, and commit both.
type mover interface {
	move(ctx context.Context) error
}

// client is one connection, for one goroutine and one of the three uses.
type client interface {
	// send gives what waits until the message is confirmed.
	send(ctx context.Context, body []byte) (bench.Op, error)
	// commit sends a batch as one.
	commit(ctx context.Context, body []byte) error
	// receive acknowledges without waiting.
	receive(ctx context.Context) ([]byte, error)
	close()
}

// trial is a run on a new queue.
type trial struct {
	bench.Config
	ctx     context.Context
	broker  broker
	urls    []string
	clients []client
	span    *span
	shares  func() map[string]float64 // waits for the profile; nil: there is none
}

var trials int

func on(b broker, name string, do func(*trial) bench.Result) run {
	trials++
	bound, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	t := &trial{ctx: bound, broker: b, Config: bench.Config{Queue: fmt.Sprint("q", trials), Size: size, Duration: *duration, Connections: 16, Sessions: 16, Outstanding: 16 * window}}
	t.urls = b.create(t.Queue)
	t.URLs = strings.Join(t.urls, ",")
	calm()
	t.span = &span{broker: b}
	t.span.begin() // all of it, unless the work says better
	var over []*time.Timer
	t.Watch = func(m *bench.Meter) {
		from := time.Until(m.Begin())
		over = append(over, time.AfterFunc(from, t.span.begin), time.AfterFunc(from+t.Duration, t.span.end))
	}
	x := run{Result: do(t)}
	for _, timer := range over {
		timer.Stop() // a run may end early
	}
	t.span.end()
	if x.usage = between(t.span.from, t.span.to, x.PerS); t.shares != nil {
		x.Shares = t.shares()
	}
	t.hangUp()
	x.Name, x.MiB, x.PerS, x.Rates, x.Tail = name, math.Round(resident(b.pids())), math.Round(x.PerS), nil, nil
	b.remove(t.Queue)
	fmt.Fprintf(os.Stderr, "%s %s: %.0f/s, p50 %d, p99 %d, max %d, CPU %.0f us, client %.0f us, idle %.0f %%, %d errors\n",
		time.Now().Format(time.TimeOnly), name, x.PerS, x.P50, x.P99, x.Max, x.CPU, x.Client, x.Idle, x.Errors)
	return x
}

func (t *trial) dial() client {
	t.clients = append(t.clients, t.broker.(dialer).dial(t.urls, t.Queue))
	return t.clients[len(t.clients)-1]
}

func (t *trial) hangUp() {
	for _, c := range t.clients {
		c.close()
	}
	t.clients = nil
}

func (t *trial) do(w work, name string) bench.Result {
	t.Sessions, t.Connections = w.sessions, w.sessions
	if library := javaClient(name); library != "" {
		return t.jms(library, w.kind())
	}
	if name == ownLog {
		if t.Admin = []string{t.broker.(*cluster).leader().Admin}; w.kind() == "W5" {
			t.Outstanding = w.sessions
		}
		return must(bench.Raw(t.ctx, t.Config))
	}
	switch w.kind() {
	case "W4":
		return t.drain()
	case "W5", "S5":
		if _, isOurs := t.broker.(*cluster); isOurs && w.kind() == "W5" {
			return must(bench.Transfer(t.ctx, t.Config))
		}
		return t.circulate()
	case "S2", "S3":
		defer t.keepDrained()()
		w.id = "W" + w.id[1:]
	case "W6":
		sender := t.dial()
		return must(t.Across(t.ctx, func(ctx context.Context, b []byte) error { _, err := sender.send(ctx, b); return err }, t.dial().receive))
	case "W8", "W8tx":
		return t.gap(t.op(w.kind()))
	}
	return must(t.Measure(t.ctx, "", w.sessions, func(int) (bench.Op, error) { return t.op(w.kind()), nil }))
}

// op is the operation of a kind of work, on a new connection. Once its window is full, each call has waited for one answer.
func (t *trial) op(kind string) bench.Op {
	c, body := t.dial(), bench.Body(size)
	if kind == "W3" || kind == "W8tx" {
		return func(ctx context.Context) error { return c.commit(ctx, body) }
	}
	flying := make(chan bench.Op, window)
	return func(ctx context.Context) error {
		wait, err := c.send(ctx, body)
		if err != nil {
			return err
		}
		if flying <- wait; kind == "W2" && len(flying) < window {
			return nil
		}
		return (<-flying)(ctx)
	}
}

// drained is how many messages W4 takes. A queue has more by what all consumers may prefetch.
func (t *trial) drained() int { return int(20_000 * t.Duration.Seconds()) }

func (t *trial) drain() bench.Result {
	repeat := func(count int, open func() bench.Op, begin, end func()) (seconds float64) {
		defer t.hangUp()
		var ops []bench.Op
		for range t.Sessions {
			ops = append(ops, open())
		}
		var done atomic.Int64
		var wg sync.WaitGroup
		begin()
		defer end()
		began := time.Now()
		for _, op := range ops {
			wg.Go(func() {
				for done.Add(1) <= int64(count) {
					check(op(t.ctx))
				}
			})
		}
		wg.Wait()
		return time.Since(began).Seconds()
	}
	repeat(t.drained()+1000*t.Sessions, func() bench.Op { return t.op("W2") }, func() {}, func() {})
	return bench.Result{PerS: float64(t.drained()) / repeat(t.drained(), func() bench.Op {
		c := t.dial()
		return func(ctx context.Context) error { _, err := c.receive(ctx); return err }
	}, t.span.begin, t.span.end)}
}

// circulate measures transactions that move a message from the head of a queue to its tail.
func (t *trial) circulate() bench.Result {
	if k, ok := t.broker.(*kafka); ok {
		return k.circulate(t)
	}
	filler := t.dial()
	for range (t.Sessions + 1) * 1000 / batch {
		check(filler.commit(t.ctx, bench.Body(size)))
	}
	return must(t.Measure(t.ctx, "", t.Sessions, func(int) (bench.Op, error) { return t.dial().(mover).move, nil }))
}

// keepDrained starts four consumers, and returns what stops them.
func (t *trial) keepDrained() (stop func()) {
	running, cancel := context.WithCancel(t.ctx)
	var wg sync.WaitGroup
	for range 4 {
		c := t.dial()
		wg.Go(func() {
			for running.Err() == nil {
				if _, err := c.receive(running); running.Err() == nil {
					check(err)
				}
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// gap is the longest time between two answers from the kill on. A client that gives up, or has no answer within 1 s, is replaced.
func (t *trial) gap(op bench.Op) (r bench.Result) {
	for range 200 {
		check(op(t.ctx))
	}
	pid, revive := t.broker.(mortal).doom()
	defer revive()
	last := time.Now()
	check(syscall.Kill(pid, syscall.SIGKILL))
	t.urls = t.urls[1:]
	for done := 0; done < 200; {
		if _, resumes := t.broker.(*cluster); resumes {
			check(op(t.ctx))
		} else if within(time.Second, op) != nil {
			check(t.ctx.Err())
			op = t.op("W8")
			continue
		}
		r.Max, last, done = max(r.Max, time.Since(last).Microseconds()), time.Now(), done+1
	}
	return r
}

func within(d time.Duration, op bench.Op) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return op(ctx)
}
