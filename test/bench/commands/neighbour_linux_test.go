package commands

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/bench"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// These benchmarks time the commits of one quiet client. Run them with -benchtime 1x -count 5.

// committer commits one small send at a time.
type committer struct {
	b       *testing.B
	session *oncemq.Session
	sender  *oncemq.Sender
}

func connectTo(b *testing.B, at *cluster.Node) *oncemq.Client {
	client, err := oncemq.Dial(b.Context(), "amqp://"+at.AMQP, nil)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = client.Close(context.Background()) })
	return client
}

func newCommitter(b *testing.B, at *cluster.Node) committer {
	c := committer{b: b}
	var err error
	if c.session, err = connectTo(b, at).OpenSession(b.Context(), nil); err != nil {
		b.Fatal(err)
	}
	if c.sender, err = c.session.NewSender(b.Context(), "quiet", nil); err != nil {
		b.Fatal(err)
	}
	return c
}

// median commits 100 times a second for the given time, and returns the median latency in ms.
func (c committer) median(length time.Duration) float64 {
	end := time.Now().Add(length)
	return c.medianUntil(func() bool { return time.Now().After(end) })
}

// medianUntil is like median, but commits until done returns true.
func (c committer) medianUntil(done func() bool) float64 {
	all := c.latenciesUntil(done)
	return all[len(all)/2]
}

// latenciesUntil is like medianUntil, but returns all latencies in rising order.
func (c committer) latenciesUntil(done func() bool) []float64 {
	ctx := c.b.Context()
	pace := time.NewTicker(10 * time.Millisecond)
	defer pace.Stop()
	var all []float64
	for ; len(all) == 0 || !done(); <-pace.C {
		began := time.Now()
		err := c.session.InTx(ctx, func(tx *oncemq.Tx) error {
			return tx.Send(ctx, c.sender, oncemq.NewMessage(make([]byte, 1024)))
		})
		if err != nil {
			c.b.Fatal(err)
		}
		all = append(all, 1000*time.Since(began).Seconds())
	}
	slices.Sort(all)
	return all
}

// busyClient prepares a client of the queue "busy", and returns the operation that it repeats.
type busyClient func(ctx context.Context, url string, client *oncemq.Client) (bench.Op, error)

func drainBacklog(ctx context.Context, url string, client *oncemq.Client) (bench.Op, error) {
	backlog := bench.Config{URLs: url, Queue: "busy", Size: 1024, Connections: 4, Outstanding: 1024}
	if err := bench.Fill(ctx, backlog, 250_000); err != nil {
		return nil, err
	}
	receive, _, err := bench.Consume(ctx, client, "busy", &oncemq.ReceiverOptions{Prefetch: 1000})
	return func(ctx context.Context) error {
		_, err := receive(ctx)
		return err
	}, err
}

func sendHugeMessages(ctx context.Context, _ string, client *oncemq.Client) (bench.Op, error) {
	session, err := client.OpenSession(ctx, nil)
	if err != nil {
		return nil, err
	}
	body := bench.Body(60 << 20)
	sender, err := session.NewSender(ctx, "busy", nil)
	return func(ctx context.Context) error { return sender.Send(ctx, oncemq.NewMessage(body)) }, err
}

// BenchmarkBusyNeighbour reports the latency beside a busy client of the same node.
func BenchmarkBusyNeighbour(b *testing.B) {
	for name, prepare := range map[string]busyClient{"deliveries": drainBacklog, "60MiB": sendHugeMessages} {
		b.Run(name, func(b *testing.B) {
			leader := cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 3}).Leader()
			quiet := newCommitter(b, leader)
			alone := quiet.median(time.Second)
			ctx := b.Context()
			work, err := prepare(ctx, "amqp://"+leader.AMQP, connectTo(b, leader))
			if err != nil {
				b.Fatal(err)
			}
			var busy sync.WaitGroup
			busy.Go(func() {
				for err == nil {
					err = work(ctx)
				}
				if ctx.Err() == nil {
					b.Error(err)
				}
			})
			b.Cleanup(busy.Wait)
			b.ReportMetric(quiet.median(2*time.Second)/alone, "beside/alone")
		})
	}
}

// slowSyncs adds 80 ms to each sync of a process, until ctx ends.
func slowSyncs(ctx context.Context, b *testing.B, pid int) {
	cmd := exec.CommandContext(ctx, "strace", "-f", "-o", os.DevNull, "-p", strconv.Itoa(pid),
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_exit=80000")
	if out, err := cmd.CombinedOutput(); ctx.Err() == nil {
		b.Errorf("strace has ended early: %v: %s", err, out)
	}
}

// throttle lets a process run for 10 ms in every 300, until ctx ends.
func throttle(ctx context.Context, b *testing.B, pid int) {
	signal := func(s syscall.Signal, lasting time.Duration) {
		if err := syscall.Kill(pid, s); err != nil {
			b.Error(err)
		}
		cluster.Hold(lasting)
	}
	for ctx.Err() == nil {
		signal(syscall.SIGSTOP, 290*time.Millisecond)
		signal(syscall.SIGCONT, 10*time.Millisecond)
	}
}

// BenchmarkSlowLeader reports the latency of the leader's client 10 s after that node has become slow.
func BenchmarkSlowLeader(b *testing.B) {
	for name, fault := range map[string]func(context.Context, *testing.B, int){"disk": slowSyncs, "cpu": throttle} {
		b.Run(name, func(b *testing.B) {
			leader := cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 3}).Leader()
			client := newCommitter(b, leader)
			before := client.median(2 * time.Second)
			var faults sync.WaitGroup
			faults.Go(func() { fault(b.Context(), b, leader.PID()) })
			b.Cleanup(faults.Wait)
			b.ReportMetric(client.median(2*time.Second)/before, "at-first/before")
			client.median(8 * time.Second)
			b.ReportMetric(client.median(2*time.Second)/before, "after/before")
		})
	}
}

// BenchmarkFiveVoters reports how many round trips between nodes a follower's client waits for.
func BenchmarkFiveVoters(b *testing.B) {
	const roundTrip = 10 * time.Millisecond
	var proxies []*faultproxy.Proxy
	c := cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 5, Dial: func(_, _ int, addr string) string {
		proxy := &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: addr}
		if err := proxy.Listen(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(proxy.Close)
		proxies = append(proxies, proxy)
		return proxy.Addr
	}})
	leader := c.Leader()
	clients := map[string]committer{"leader": newCommitter(b, leader), "follower": newCommitter(b, c.Nodes[leader.ID%5])}
	for name, client := range clients {
		withDelay := func(delay time.Duration) float64 {
			for _, proxy := range proxies {
				proxy.SetBoth(faultproxy.Conditions{Delay: delay})
			}
			return client.median(time.Second)
		}
		added := withDelay(roundTrip/2) - withDelay(0)
		b.ReportMetric(added/float64(roundTrip.Milliseconds()), name+"-round-trips")
	}
}
