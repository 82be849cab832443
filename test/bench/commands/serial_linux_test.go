package commands

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/bench/interleave"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// groupBench is a cluster of three nodes, whose workers transfer messages from the queue "in" to "out".
type groupBench struct {
	*testing.B
	name    string
	cluster *cluster.Cluster
	client  *oncemq.Client
	session *oncemq.Session
	groups  int // over which the transferred messages are spread, or 0
	rates   []float64
}

func startGroupBench(b *testing.B, name string, groups int) *groupBench {
	c := cluster.StartWith(b, localcluster.Config{Dir: b.TempDir(), Nodes: 3, Flags: []string{"--memory=512MiB"}})
	g := &groupBench{B: b, name: name, cluster: c, client: c.Dial("amqp://"+c.Leader().AMQP, nil), groups: groups}
	var err error
	g.session, err = g.client.OpenSession(b.Context(), nil)
	testkit.Must(b, err)
	if groups > 0 {
		cluster.CLI(b, c.Leader().Admin, "", "queue", "create", "in", "groups=serial", "redelivery-delay=1d")
	}
	return g
}

// inBatches calls step n times, in transactions of up to 1,000 steps.
func (g *groupBench) inBatches(n int, step func(tx *oncemq.Tx, i int) error) {
	for from := 0; from < n; from += 1000 {
		tx, err := g.session.Begin(g.Context())
		testkit.Must(g, err)
		for i := from; i < min(from+1000, n); i++ {
			testkit.Must(g, step(tx, i))
		}
		testkit.Must(g, tx.Commit(g.Context()))
	}
}

func (g *groupBench) fill(messages, groups int, prefix string) {
	g.inBatches(messages, func(tx *oncemq.Tx, i int) error {
		m := &oncemq.Message{Data: make([]byte, 100)}
		if groups > 0 {
			m.GroupID = prefix + strconv.Itoa(i%groups)
		}
		return tx.SendTo(g.Context(), "in", m)
	})
}

// addWaiting stores messages in groups that wait for a day.
func (g *groupBench) addWaiting(messages, groups int) {
	// Keys whose hashes collide count as one group, so a few more are needed.
	spare := groups / 1000
	g.fill(messages+spare, groups+spare, "waiting-")
	r, err := g.session.NewReceiver(g.Context(), "in", &oncemq.ReceiverOptions{Prefetch: 1000})
	testkit.Must(g, err)
	g.inBatches(groups, func(tx *oncemq.Tx, _ int) error {
		d, err := r.Receive(g.Context())
		if err != nil {
			return err
		}
		return tx.Modify(d, oncemq.Modification{Failed: true})
	})
	testkit.Must(g, r.Close(g.Context()))
}

// transfer returns the transfers a second of 16 workers.
func (g *groupBench) transfer() float64 {
	const messages = 30_000
	g.fill(messages, g.groups, "customer-")
	ctx, cancel := context.WithCancel(g.Context())
	defer cancel()
	var handled atomic.Int64
	var took time.Duration
	began := time.Now()
	err := oncemq.Consume(ctx, g.client, "in", 16, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		if handled.Add(1) == messages {
			took = time.Since(began)
			cancel()
		}
		return tx.SendTo(ctx, "out", &oncemq.Message{Data: d.Message.Data})
	})
	if took == 0 {
		g.Fatal(err)
	}
	return messages / took.Seconds()
}

// peakMiB returns the most memory that any node has used.
func (g *groupBench) peakMiB() (peak int) {
	for _, n := range g.cluster.Nodes {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
		testkit.Must(g, err)
		kib, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
		testkit.Must(g, err)
		peak = max(peak, kib>>10)
	}
	return peak
}

func (g *groupBench) reportBeside(base *groupBench) {
	var ratios []float64
	for round, rate := range g.rates {
		ratios = append(ratios, rate/base.rates[round])
	}
	g.Logf("%s: %.0f a second, %.2f of %q %.2f; peak memory %d MiB",
		g.name, interleave.Median(g.rates), interleave.Median(ratios), base.name, ratios, g.peakMiB())
}

func BenchmarkSerialGroups(b *testing.B) {
	plain := startGroupBench(b, "no groups", 0)
	serial := startGroupBench(b, "1,000 serial groups", 1000)
	many := startGroupBench(b, "beside 100,000 waiting groups", 1000)
	many.addWaiting(100_000, 100_000)
	large := startGroupBench(b, "beside a waiting group of a million", 1000)
	large.addWaiting(1_000_000, 1)
	all := []*groupBench{plain, serial, many, large}
	for _, g := range all {
		b.Logf("%s: %.0f a second in the first run, which passes the waiting messages", g.name, g.transfer())
	}
	for round := range 5 {
		for _, g := range interleave.Order(round, all) {
			g.rates = append(g.rates, g.transfer())
		}
	}
	serial.reportBeside(plain)
	many.reportBeside(serial)
	large.reportBeside(serial)
}
