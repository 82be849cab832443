package deployment

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

var benchStandby = flag.Bool("bench-standby", false, "measure what a distant standby costs a commit")

// committer is a cluster of three, and a client of its leader that commits one transaction at a time.
type committer struct {
	leader  *machine
	session *oncemq.Session
	out     *oncemq.Sender
}

func newCommitter(t *testing.T) committer {
	dep := newDeployment(t)
	m1 := dep.bootstrap()
	s := must(dep.dial().OpenSession(t.Context(), nil))(t) // the only address so far is the leader's
	dep.join(m1, 2)
	dep.join(m1, 3)
	m1.await("three voters", voters(1, 2, 3))
	m1.ok("transfer", "mq1")
	return committer{m1, s, must(s.Sender(t.Context(), "q"))(t)}
}

// addDistantStandby adds a standby whose incoming connections, which carry the log, take 100 ms in each direction.
func (c committer) addDistantStandby(t *testing.T) {
	dep := c.leader.deployment
	m := dep.addMachine(4)
	proxy := &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: m.peer}
	if err := proxy.Listen(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	proxy.SetBoth(faultproxy.Conditions{Delay: 100 * time.Millisecond})
	dep.wrap = []string{"env", "ONCEMQ_ADVERTISE_PEER=" + proxy.Addr}
	dep.must(c.leader.ok("token", "--site", "dr"), "cluster", "join", "--token-file", "-", "--data", m.data(),
		"--peer-listen", m.peer, "--advertise-peer", proxy.Addr)
	m.serve()
	dep.wrap = nil
	c.leader.await("the standby", votesAt("main"))
	if proxy.Accepted() == 0 {
		t.Fatal("the standby is not behind the proxy")
	}
}

// measure commits for a while, and appends each commit's latency.
func (c committer) measure(t *testing.T, took []time.Duration, lasts time.Duration) []time.Duration {
	message := oncemq.NewText(strings.Repeat("x", 1024))
	for end := time.Now().Add(lasts); time.Now().Before(end); {
		began := time.Now()
		err := c.session.InTx(t.Context(), func(tx *oncemq.Tx) error { return tx.Send(t.Context(), c.out, message) })
		if err != nil {
			t.Fatal(err)
		}
		took = append(took, time.Since(began))
	}
	return took
}

// TestBenchmarkStandbyLatency compares the median commit latency of two clusters, of which one has a standby 100 ms
// away. It reports the median ratio of five pairs, in each of which the clusters take turns. "make bench-standby" runs
// it. It is a test only because the deployment's helpers need one, and it judges no time.
func TestBenchmarkStandbyLatency(t *testing.T) {
	if !*benchStandby {
		t.Skip("only with -bench-standby")
	}
	without, with := newCommitter(t), newCommitter(t)
	with.addDistantStandby(t)
	var ratios []float64
	for pair := range 5 {
		var a, b []time.Duration
		for range 20 {
			a, b = without.measure(t, a, 250*time.Millisecond), with.measure(t, b, 250*time.Millisecond)
		}
		slices.Sort(a)
		slices.Sort(b)
		ratios = append(ratios, float64(b[len(b)/2])/float64(a[len(a)/2]))
		t.Logf("pair %d: median %v without, %v with; p99 %v, %v", pair+1, a[len(a)/2], b[len(b)/2],
			a[len(a)*99/100], b[len(b)*99/100])
	}
	slices.Sort(ratios)
	t.Logf("with a standby / without: %.3f, the median of %.3f\n%s", ratios[2], ratios, with.leader.ok("status"))
}
