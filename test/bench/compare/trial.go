package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oncemq/oncemq/internal/bench"
)

const (
	size   = 1024
	window = 64
	batch  = 10

	// drainers is the number of consumers that keep a queue short while it is sent to.
	drainers = 4

	lightRate = 100  // messages a second
	floodRate = 3000 // of the flood that every broker sustains

	// patience is how long a trial may take beyond its measured time.
	patience = 2 * time.Minute
)

// broker is a running cluster.
type broker interface {
	// create creates a queue and returns the nodes' URLs, with the queue's leader first.
	create(queue string) []string
	remove(queue string)
	pids() []int
}

// killable is a broker whose leader can be killed.
type killable interface {
	// prepareKill returns the pid of the last queue's leader. After the kill, restart starts that node again
	// and waits for it.
	prepareKill() (pid int, restart func())
}

// dialer is a broker with a Go client.
type dialer interface {
	dial(urls []string, queue string) client
}

// subscribable is a broker whose consumers do not come from dial.
type subscribable interface {
	// subscribe returns new consumers, which get every message that is sent afterwards.
	subscribe(urls []string, queue string, count int) []receiver
}

// mover is a client that can receive a message, send it to the same queue, and commit both.
type mover interface {
	move(ctx context.Context) error
}

// client is one connection. One goroutine uses it, either to send, to commit or to receive.
type client interface {
	// send starts a send, and returns a function that waits for its confirmation.
	send(ctx context.Context, body []byte) (bench.Op, error)
	// commit sends a batch of messages in one transaction.
	commit(ctx context.Context, body []byte) error
	receiver
}

// receiver is a connection that can receive.
type receiver interface {
	// receive returns the next body, and acknowledges it without waiting.
	receive(ctx context.Context) ([]byte, error)
	close()
}

// trial is one measurement on a new queue.
type trial struct {
	bench.Config
	*task
	broker  broker
	urls    []string
	spread  bool // each client connects to the next of urls, instead of the first
	warmUp  bool // the trial does not count
	clients []receiver
	span    *span
}

// trials counts the trials that have begun.
var trials atomic.Int64

// runTrial measures a row of a workload on a new queue of b. A failed operation fails the trial.
func runTrial(b broker, w workload, row string, warmUp bool) (run, error) {
	bound, cancel := context.WithTimeout(ctx, *duration+patience)
	defer cancel()
	config := bench.Config{Queue: fmt.Sprint("q", trials.Add(1)), Duration: *duration, Sessions: w.sessions}
	config.Size = cmp.Or(w.size, size)
	if w.brief {
		config.Duration /= 2
	}
	var x run
	err := attempt(bound, func(work *task) {
		t := &trial{Config: config, task: work, broker: view(b, w, row), warmUp: warmUp, span: &span{broker: b}}
		t.urls = t.broker.create(t.Queue)
		if !w.backlog {
			defer t.broker.remove(t.Queue)
		}
		defer t.closeClients()
		x = t.run(w, row)
	})
	if err != nil {
		return run{}, err
	}
	if w.id == singleSend+apart && x.P50 < roundTrip.Microseconds() {
		return run{}, errors.New("sends took less than a round trip, so the nodes use a port that is not delayed")
	}
	return x, nil
}

// view returns the broker as a row's Go client uses it in a workload.
func view(b broker, w workload, row string) broker {
	switch {
	case javaClient(row) != "":
		return b
	case w.kind() == topic:
		return b.(topicBroker).topics()
	case w.kind() == nonPersistent:
		return b.(transientBroker).transient()
	}
	return b
}

// run does the workload, and adds the CPU usage to its result.
func (t *trial) run(w workload, row string) run {
	if _, isArtemis := t.broker.(artemis); strings.HasSuffix(w.id, apart) && !isArtemis { // its backup takes no clients
		t.urls = rotated(t.urls, 1)
		t.spread = true
	}
	t.span.begin() // covers the whole trial, unless the workload narrows it
	t.Watch = func(m *bench.Meter) {
		time.AfterFunc(time.Until(m.Begin()), t.guard(t.span.begin))
		time.AfterFunc(time.Until(m.Begin())+t.Duration, t.guard(t.span.end))
	}
	var r bench.Result
	if w.kind() == quietClient {
		r = t.besideQuiet(row, func() bench.Result { return t.do(w, row) })
	} else {
		r = t.do(w, row)
	}
	t.span.end()
	if r.Errors > 0 {
		check(fmt.Errorf("%d operations failed", r.Errors))
	}
	used := between(t.span.from, t.span.to, r.PerS)
	return run{PerS: math.Round(r.PerS), P50: r.P50, P99: r.P99, Max: r.Max, usage: used}
}

func rotated(urls []string, by int) []string {
	return slices.Concat(urls[by%len(urls):], urls[:by%len(urls)])
}

func (t *trial) dial() client {
	urls := t.urls
	if t.spread {
		urls = rotated(urls, len(t.clients))
	}
	c := t.broker.(dialer).dial(urls, t.Queue)
	t.clients = append(t.clients, c)
	return c
}

func (t *trial) closeClients() {
	var wg sync.WaitGroup
	for _, c := range t.clients {
		wg.Go(t.guard(c.close))
	}
	wg.Wait()
	t.clients = nil
}

func (t *trial) do(w workload, row string) bench.Result {
	if library := javaClient(row); library != "" {
		return t.jms(library, w)
	}
	if w.flow != nil {
		return t.flow(*w.flow)
	}
	kind := w.kind()
	switch kind {
	case lightLoad:
		return t.trickle()
	case flood:
		if !w.backlog {
			return t.floodBesideQuiet()
		}
	case backlog:
		return t.growBacklog()
	case transfers:
		return t.circulate()
	case serialGroups:
		return t.circulateInGroups()
	case drain:
		return t.drain()
	case sendFailover, commitFailover:
		return t.gap(t.op(kind))
	case transactions:
		defer t.keepReceiving(drainers, func() {})()
	}
	return t.measure(func(int) bench.Op { return t.op(kind) })
}

// measure repeats the operation that open returns for each session, as fast as it can.
func (t *trial) measure(open func(session int) bench.Op) bench.Result {
	return must(t.Measure(t.ctx, "", t.Sessions, func(session int) (bench.Op, error) {
		op := open(session)
		return func(ctx context.Context) (err error) {
			t.guard(func() { err = op(ctx) })()
			return err
		}, nil
	}))
}

// growBacklog measures commits after half a trial of the same load. While the sessions connect, a broker has time
// to prepare disk space, which it would not have in an outage.
func (t *trial) growBacklog() bench.Result {
	var ops []bench.Op
	for range t.Sessions {
		ops = append(ops, t.op(transactions))
	}
	opened := func(session int) bench.Op { return ops[session] }
	leadIn := *t
	leadIn.Duration = t.Duration / 2
	leadIn.Watch = nil
	leadIn.measure(opened)
	return t.measure(opened)
}

// trickle measures messages that are sent at lightRate, and consumed at once.
func (t *trial) trickle() bench.Result {
	t.Rate = lightRate
	if t.warmUp { // a JVM compiles only what it runs often
		t.Rate = floodRate
	}
	sender := t.dial()
	send := func(ctx context.Context, body []byte) (err error) {
		t.guard(func() { _, err = sender.send(ctx, body) })()
		return err
	}
	consumer := t.consumers(1)[0]
	check(send(t.ctx, bench.Body(size))) // once this has arrived, both clients are ready
	must(consumer.receive(t.ctx))
	return must(t.Across(t.ctx, send, consumer.receive))
}

// op returns the operation of a kind of workload, on a new connection. For pipelined sends, each call waits for
// one confirmation once the window is full.
func (t *trial) op(kind string) bench.Op {
	c, body := t.dial(), bench.Body(t.Size)
	if kind == transactions || kind == commitFailover {
		return func(ctx context.Context) error { return c.commit(ctx, body) }
	}
	inFlight := make(chan bench.Op, window)
	return func(ctx context.Context) error {
		wait, err := c.send(ctx, body)
		if err != nil {
			return err
		}
		inFlight <- wait
		if kind == flood && len(inFlight) < window {
			return nil
		}
		return (<-inFlight)(ctx)
	}
}

// drained returns the number of messages that the draining workload consumes. The queue is filled with more, to
// cover the consumers' prefetch.
func (t *trial) drained() int { return int(15_000 * t.Duration.Seconds()) }

func (t *trial) drain() bench.Result {
	t.fill(t.drained() + 1000*t.Sessions)
	consumers := t.consumers(t.Sessions)
	if _, shares := t.broker.(kafkaShares); shares { // the group's first fetch makes the broker set up its state
		must(consumers[0].receive(t.ctx))
	}
	var received atomic.Int64
	drained := make(chan struct{})
	t.span.begin()
	began := time.Now()
	defer t.receiveWith(consumers, func() {
		if received.Add(1) == int64(t.drained()) {
			close(drained)
		}
	})()
	select {
	case <-drained:
	case <-t.ctx.Done():
	}
	defer t.span.end()
	return bench.Result{PerS: float64(t.drained()) / time.Since(began).Seconds()}
}

// fill sends about count messages, with a connection for each session.
func (t *trial) fill(count int) {
	defer t.closeClients()
	var sent atomic.Int64
	var wg sync.WaitGroup
	for range t.Sessions {
		send := t.op(flood)
		wg.Go(t.guard(func() {
			for sent.Add(1) <= int64(count) {
				check(send(t.ctx))
			}
		}))
	}
	wg.Wait()
}

// circulate measures transactions that move a message from the head of a queue to its tail.
func (t *trial) circulate() bench.Result {
	if k, ok := t.broker.(*kafka); ok {
		return k.circulate(t)
	}
	fill := t.op(flood)
	for range (t.Sessions+1)*1000 + window {
		check(fill(t.ctx))
	}
	return t.measure(func(int) bench.Op { return t.dial().(mover).move })
}

// gap kills the leader and measures the longest time between two confirmations from then on. Another broker's
// client is replaced if it fails or gets no answer within 1 s.
func (t *trial) gap(op bench.Op) (r bench.Result) {
	for range 200 {
		check(op(t.ctx))
	}
	pid, restart := t.broker.(killable).prepareKill()
	defer restart()
	last := time.Now()
	check(syscall.Kill(pid, syscall.SIGKILL))
	t.urls = t.urls[1:]
	for done := 0; done < 200; {
		if _, resumes := t.broker.(*cluster); resumes {
			check(op(t.ctx))
		} else if within(time.Second, op) != nil {
			check(t.ctx.Err())
			op = t.op(sendFailover)
			continue
		}
		r.Max = max(r.Max, time.Since(last).Microseconds())
		last = time.Now()
		done++
	}
	return r
}

func within(d time.Duration, op bench.Op) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return op(ctx)
}
