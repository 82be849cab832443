package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"regexp"
	"slices"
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

// The brokers, by the client that is used.
const (
	ours    = "OncemQ"
	oursJMS = "OncemQ, JMS"
	ownLog  = "bench raw"
	pair    = "Artemis pair, JMS"
	lone    = "one Artemis, JMS"
	rabbit  = "RabbitMQ"
	stream  = "JetStream"
	former  = "former " // before one of ours: the binary of -before
)

var durability = map[string]string{
	ours: "3 nodes, synced on 2", oursJMS: "3 nodes, synced on 2", ownLog: "3 nodes, synced on 2", pair: "2 nodes, libaio, datasync; no quorum",
	lone: "1 node, libaio, datasync", rabbit: "3 nodes, quorum queue", stream: "3 nodes, R3, sync_interval always",
}

// work is what is measured, and on whom. Each session has a connection of its own.
type work struct {
	id          string // the key in results.json, and the command for Compare.java
	name, about string // for people
	sessions    int
	on          []string
}

func (w work) kind() string { return strings.Split(w.id, "/")[0] }

// wants says that the work is run on that broker.
func (w work) wants(name string) bool {
	return slices.Contains(w.on, name) &&
		(must(regexp.MatchString(*only, w.name+", "+name)) || must(regexp.MatchString(*only, w.id+", "+name)))
}

var works = []work{
	{
		"W1", "single send", "One sender waits for each confirmation before it sends the next message.",
		1,
		[]string{ours, rabbit, oursJMS, pair},
	},
	{
		"W2", "pipelined sends", "Sixteen senders keep 64 messages in flight each.",
		16,
		[]string{ownLog, ours, stream, oursJMS, pair},
	},
	{
		"W3", "transactions", "Sixteen sessions commit transactions of 10 sends. An operation is one transaction.",
		16,
		[]string{rabbit, stream, ours, pair, oursJMS},
	},
	{
		"W4", "draining a queue", "Sixteen consumers empty a queue that was filled beforehand.",
		16,
		[]string{stream, ours, lone, oursJMS},
	},
	{
		"W5/1", "transfer, 1 session", "One session receives a message, sends one, and commits both.",
		1,
		[]string{ours, pair, oursJMS},
	},
	{
		"W5/16", "transfer, 16 sessions", "Sixteen sessions each receive a message, send one, and commit both.",
		16,
		[]string{ownLog, ours, pair, oursJMS},
	},
	{
		"W6", "end-to-end latency", "The time from send to receive, at 1,000 messages per second.",
		1,
		[]string{ours, rabbit},
	},
}

// kills come last: they leave a JVM cold.
var kills = []work{
	{
		"W8", "failover of sends", "The time from `kill -9` of the leader to the next confirmed send.",
		1,
		[]string{ours, rabbit},
	},
	{
		"W8tx", "failover of commits", "The time from `kill -9` of the leader to the next commit.",
		1,
		[]string{ours, pair, oursJMS},
	},
}

// workNamed returns the workload with an ID.
func workNamed(id string) work {
	all := slices.Concat(works, kills)
	return all[slices.IndexFunc(all, func(w work) bool { return w.id == id })]
}

func (r *results) compare() {
	o := startOurs(3)
	defer o.stop()
	brokers := map[string]broker{ours: o, oursJMS: o, ownLog: o}
	if *before != "" {
		b := startBinary(*before, 3)
		brokers[former+ours], brokers[former+oursJMS] = b, b
	}
	if *peers != "" {
		brokers[pair], brokers[lone], brokers[rabbit], brokers[stream] = startArtemis(2), startArtemis(1), startRabbit(), startNATS()
		r.About["peers"] += " " + strings.TrimSpace(read(*peers+"/versions")) + "."
	}
	r.IdleMiB, r.IdleOwnMiB, r.Runs = resident(o.pids()), memory(o.pids(), "RssAnon:"), map[string]map[string][]run{}
	for round := -*warm; round < *rounds; round++ {
		r.round(round, works, brokers)
	}
	r.profileWorks(o)
	for round := range *rounds {
		r.round(round, kills, brokers)
	}
	for _, b := range brokers {
		for _, pid := range b.pids() {
			if b != broker(o) {
				check(syscall.Kill(pid, syscall.SIGKILL))
			}
		}
	}
}

// round runs each work on each broker, every other time in reverse. Those below 0 warm up.
func (r *results) round(round int, works []work, brokers map[string]broker) {
	for _, w := range works {
		if r.Runs[w.id] == nil {
			r.Runs[w.id] = map[string][]run{}
		}
		names := append(slices.Clone(w.on), former+ours, former+oursJMS)
		if round%2 != 0 {
			slices.Reverse(names)
		}
		for _, name := range names {
			cold := name == pair || name == lone || name == oursJMS && *before != ""
			if !w.wants(strings.TrimPrefix(name, former)) || brokers[name] == nil || round < 0 && !cold {
				continue
			}
			x := on(brokers[name], fmt.Sprintf("round %d, %s, %s", round+1, w.id, name), func(t *trial) bench.Result { return t.do(w, name) })
			if round >= 0 {
				r.Runs[w.id][name] = append(r.Runs[w.id][name], x)
			}
		}
	}
}

// profileWorks runs each work of ours once more, for twice as long, with a profile.
func (r *results) profileWorks(o *cluster) {
	r.Profiles = nil
	for _, w := range works {
		for _, name := range []string{ours, oursJMS} {
			if *profiling && w.wants(name) {
				r.Profiles = append(r.Profiles, on(o, w.id+", "+name, func(t *trial) bench.Result {
					t.Duration *= 2
					t.profile(w.id + " " + name)
					return t.do(w, name)
				}))
			}
		}
	}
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
	if strings.HasSuffix(name, "JMS") {
		return t.jms(w.kind())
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
	case "W5":
		return must(bench.Transfer(t.ctx, t.Config))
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
	c, body := t.dial(), make([]byte, size)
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

func (t *trial) jms(kind string) bench.Result {
	url, millis, number := t.urls[0], t.Duration.Milliseconds(), t.drained()
	switch kind {
	case "W4":
		millis = 0
	case "W5":
		number /= 2
	case "W8tx":
		pid, revive := t.broker.(mortal).doom()
		defer revive()
		url, number = "failover:("+t.URLs+")?failover.useReconnectBackOff=false", pid
	}
	return java(t.span, kind, url, t.Queue, t.Sessions, millis, number)
}

// javaPID is that of the JMS clients' process, 0 before its start.
var javaPID atomic.Int64

var jvm = sync.OnceValues(func() (io.Writer, *json.Decoder) {
	cmd := exec.Command("java", "-Xms1g", "-Xmx1g", "-cp", "test/jms/target/classes:test/jms/target/lib/*", "oncemq.Compare")
	cmd.Stderr = must(os.Create(scratch + "/jms.out"))
	in, out := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
	check(cmd.Start())
	javaPID.Store(int64(cmd.Process.Pid))
	return in, json.NewDecoder(out)
})

// java has Compare.java make a run, which tells s of its measured part if it has one.
func java(s *span, words ...any) bench.Result {
	in, out := jvm()
	must(fmt.Fprintln(in, words...))
	for {
		var line struct {
			bench.Result
			At string
		}
		switch check(out.Decode(&line)); line.At {
		case "begin":
			s.begin()
		case "end":
			s.end()
		default:
			return line.Result
		}
	}
}
