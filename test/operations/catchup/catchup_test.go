package catchup

import (
	"context"
	"flag"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The targets for a node that missed a gigabyte, while sends run at a quarter of their highest rate.
const (
	wantLogRate      = 20.0 // MB/s
	wantLogOverLoad  = 3.0  // as a multiple of the arrival rate
	wantSnapshotRate = 60.0 // MB/s
	wantSendsKept    = 0.9
)

var missedMegabytes = flag.Int64("missed", 1000, "the megabytes that the node of BenchmarkCatchUp misses")

// BenchmarkCatchUp measures how fast a lagging node catches up, from the log and from a snapshot, and how much that
// slows sends. It fails below the targets, so it needs an idle machine.
func BenchmarkCatchUp(b *testing.B) {
	b.Run("log", func(b *testing.B) {
		m := catchUp(b, nil)
		m.report(b, max(wantLogRate, wantLogOverLoad*m.arrival))
	})
	b.Run("snapshot", func(b *testing.B) {
		catchUp(b, []string{"--retain-log", "32MiB", "--flush-log", "64MiB"}).report(b, wantSnapshotRate)
	})
}

// caughtUp is the result of one measurement.
type caughtUp struct {
	rate    float64 // MB/s of message bodies, both missed and newly arrived
	arrival float64 // MB/s
	kept    float64 // the fraction of the send rate that was kept
	took    time.Duration
	highest float64 // messages per second with all nodes running
}

func (m caughtUp) String() string {
	f := func(v float64, digits int) string { return strconv.FormatFloat(v, 'f', digits, 64) }
	return f(m.rate, 1) + " MB/s while " + f(m.arrival, 1) + " MB/s arrive, in " +
		m.took.Round(10*time.Millisecond).String() +
		"; sends keep " + f(m.kept, 2) + " of a quarter of " + f(m.highest, 0) + " a second"
}

// report fails the benchmark if the node has caught up at less than wantRate MB/s, or has slowed sends too much.
func (m caughtUp) report(b *testing.B, wantRate float64) {
	b.Log(m)
	b.ReportMetric(m.rate, "MB/s")
	b.ReportMetric(m.kept, "sends-kept")
	b.ReportMetric(0, "ns/op")
	if m.rate < wantRate {
		b.Errorf("the target is %.1f MB/s", wantRate)
	}
	if m.kept < wantSendsKept {
		b.Errorf("sends keep %.2f of their rate, want %.2f", m.kept, wantSendsKept)
	}
}

func catchUp(t testing.TB, flags []string) (m caughtUp) {
	const size = 1024
	missed := *missedMegabytes << 20
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 3, Flags: flags})
	l := startLoad(t, c.URLs(), "orders", 4, size)
	rateOver := func(d time.Duration) float64 {
		began, before := time.Now(), l.acked.Load()
		cluster.Hold(d)
		return float64(l.acked.Load()-before) / time.Since(began).Seconds()
	}
	rateOver(2 * time.Second) // warm up
	m.highest = rateOver(5 * time.Second)

	n := c.Follower(0)
	n.Kill()
	from := l.acked.Load()
	testkit.AwaitWithin(t, 10*time.Minute, "the node misses enough", func() bool {
		return (l.acked.Load()-from)*size >= missed
	})
	if flags != nil {
		outrunLog(t, c, n)
	}
	l.rate.Store(int64(m.highest / 4))
	rateOver(3 * time.Second) // let the disks settle
	quarter := rateOver(5 * time.Second)

	n.Start()
	began, before := time.Now(), l.acked.Load()
	testkit.AwaitWithin(t, 10*time.Minute, "the node has caught up", func() bool {
		return n.Applied() > 0 && n.Applied() >= c.Leader().Applied() && readyz(n)
	})
	m.took = time.Since(began)
	arrived := l.acked.Load() - before
	m.arrival = float64(arrived*size) / m.took.Seconds() / 1e6
	m.rate = float64((before-from+arrived)*size) / m.took.Seconds() / 1e6
	m.kept = float64(arrived) / m.took.Seconds() / quarter
	l.stop()
	if generation := generationOf(n); (generation != "") != (flags != nil) {
		t.Errorf("the node's generation is %q", generation)
	}
	if installed := n.CountInLog("a checkpoint was installed"); installed > 1 {
		t.Errorf("%d checkpoints were installed, one after the other: the log didn't wait for the first", installed)
	}
	return m
}

// readyz reports whether a node is ready.
func readyz(n *cluster.Node) bool {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+n.Admin+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := statusClient.Do(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
