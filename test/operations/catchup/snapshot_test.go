package catchup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// load sends messages at a limited rate until it is stopped.
type load struct {
	acked  atomic.Int64
	rate   atomic.Int64 // messages per second, or 0 for no limit
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// startLoad sends messages of size bytes to a queue, over several connections.
func startLoad(tb testing.TB, urls, queue string, connections, size int) *load {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{cancel: cancel}
	for i := range connections {
		l.wg.Go(func() { l.run(ctx, tb, urls, queue, size, i, connections) })
	}
	tb.Cleanup(l.stop)
	return l
}

func (l *load) stop() { l.cancel(); l.wg.Wait() }

// open opens a sender on a connection of its own, which ends with ctx.
func (l *load) open(ctx context.Context, urls, queue string) (*oncemq.Sender, error) {
	client, err := oncemq.Dial(ctx, urls, nil)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = client.Close(context.Background()) })
	session, err := client.OpenSession(ctx, nil)
	if err != nil {
		return nil, err
	}
	return session.NewSender(ctx, queue, nil)
}

// run sends on one connection.
func (l *load) run(ctx context.Context, tb testing.TB, urls, queue string, size, nth, of int) {
	sender, err := l.open(ctx, urls, queue)
	if err != nil {
		if ctx.Err() == nil {
			tb.Errorf("sender %d: %v", nth, err)
		}
		return
	}
	body := make([]byte, size)
	receipts := make(chan *oncemq.Receipt, 128)
	var wg sync.WaitGroup
	wg.Go(func() {
		for r := range receipts {
			if r.Wait(ctx) == nil {
				l.acked.Add(1)
			}
		}
	})
	defer wg.Wait()
	defer close(receipts)
	next := time.Now()
	for ctx.Err() == nil {
		if rate := l.rate.Load(); rate > 0 {
			if next = next.Add(time.Second * time.Duration(of) / time.Duration(rate)); time.Until(next) > time.Millisecond {
				cluster.Hold(time.Until(next))
			} else if time.Since(next) > time.Second {
				next = time.Now().Add(-time.Second) // catch up on at most one second
			}
		}
		receipt, err := sender.SendAsync(ctx, oncemq.NewMessage(body))
		if err != nil {
			if ctx.Err() == nil {
				tb.Errorf("sender %d: %v", nth, err)
			}
			return
		}
		receipts <- receipt
	}
}

var statusClient = &http.Client{Timeout: 2 * time.Second}

// purge empties a queue. An election may interrupt the call.
func purge(t *testing.T, c *cluster.Cluster, queue string) {
	t.Helper()
	testkit.Await(t, queue+" is purged", func() bool {
		path := adminapi.Path("queues", queue, "purge")
		return adminapi.Call(t.Context(), c.Leader().Admin, http.MethodPost, path, nil, nil) == nil
	})
}

// generationOf returns the name of the node's newest gen-* directory, or "" if it has never installed a
// checkpoint.
func generationOf(n *cluster.Node) (name string) {
	names, _ := filepath.Glob(filepath.Join(n.Dir, "gen-*"))
	for _, path := range names {
		name = max(name, filepath.Base(path))
	}
	return name
}

// segmentsOf returns the lowest and the highest number of the node's log segments.
func segmentsOf(t testing.TB, n *cluster.Node) (lowest, highest uint64) {
	for _, pattern := range []string{"log", "gen-*/log"} {
		names, _ := filepath.Glob(filepath.Join(n.Dir, pattern, "*.seg"))
		for _, name := range names {
			seq, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(name), ".seg"), 16, 64)
			if err != nil {
				t.Fatal(err)
			}
			if lowest == 0 || seq < lowest {
				lowest = seq
			}
			highest = max(highest, seq)
		}
	}
	return lowest, highest
}

// dropCheckpoints waits until every node has caught up and the last checkpoint is gone. If a node stopped before that,
// the checkpoint would keep the log for a minute, and the load would add hundreds of megabytes to the next one.
func dropCheckpoints(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	testkit.Await(t, "no node offers a checkpoint", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *cluster.Node) bool {
			offered, _ := filepath.Glob(filepath.Join(n.Dir, "checkpoint", "*"))
			return len(offered) > 0
		})
	})
}

// outrunLog waits until the other nodes have deleted all log segments that they have now.
func outrunLog(t testing.TB, c *cluster.Cluster, lagging *cluster.Node) {
	t.Helper()
	var had [4]uint64
	for _, n := range c.Nodes {
		_, had[n.ID] = segmentsOf(t, n)
	}
	testkit.Await(t, fmt.Sprintf("the other logs have dropped what node %d needs", lagging.ID),
		func() bool {
			for _, n := range c.Nodes {
				if lowest, _ := segmentsOf(t, n); n != lagging && lowest <= had[n.ID] {
					return false
				}
			}
			return true
		})
}

// smallLogs makes a node fall behind within a few megabytes.
var smallLogs = []string{"--retain-log", "4MiB", "--log-segment", "1MiB", "--flush-log", "4MiB"}

// bodyBytes is large, because the test needs bytes in the log, and each message costs CPU time.
const bodyBytes = 32 << 10

// A follower is paused or killed while more is written than the logs keep, so it needs a snapshot while sends
// continue. Its transfers are cut within and between chunks, bits in them are flipped, and it is killed while
// it fetches and installs. It must recover each time with the same state as the others, and no send may fail.
func TestSnapshotUnderLoad(t *testing.T) {
	t.Parallel()
	c := cluster.StartWithPeerProxies(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 3, Flags: append([]string{"--snapshot-rate", "16MiB"}, smallLogs...),
	})
	l := startLoad(t, c.URLs(), "orders", 2, bodyBytes)
	// The load is heavy only while a node must fall behind. Otherwise a slow round would enlarge the next snapshot.
	const light, heavy = 10, 200
	l.rate.Store(light)
	outrun := func(n *cluster.Node) {
		l.rate.Store(heavy)
		outrunLog(t, c, n)
		l.rate.Store(light)
	}
	testkit.Await(t, "a message is acknowledged", func() bool { return l.acked.Load() > 0 })
	rng := rand.New(rand.NewPCG(1, 2))
	fallBehind := func(n *cluster.Node, stop func()) {
		dropCheckpoints(t, c)
		purge(t, c, "orders") // keeps the state small
		stop()
		outrun(n)
	}
	installed := func(n *cluster.Node, before string) {
		t.Helper()
		testkit.Await(t, fmt.Sprintf("node %d installs a checkpoint", n.ID),
			func() bool { return generationOf(n) > before })
		n.WaitReady()
		if got := generationOf(n); got <= before {
			t.Errorf("node %d has the generation %q again, as before", n.ID, got)
		}
	}

	n := c.Follower(0)
	before := generationOf(n)
	if testkit.Long() { // the pause needs as much load as all the rest
		fallBehind(n, func() { n.Signal(syscall.SIGSTOP) })
		for range 4 { // up to 8 MiB in flight could otherwise let it catch up from the log
			outrun(n)
		}
		n.Signal(syscall.SIGCONT)
		installed(n, before)
	}

	// Cut within and after the first chunks, then at random offsets.
	n = c.Follower(0)
	before = generationOf(n)
	fallBehind(n, n.Kill)
	n.Start()
	for i := range 24 {
		at := 1 + i*(128<<10+12)/2 + rng.IntN(3)
		if i >= 16 {
			at = rng.IntN(4 << 20)
		}
		for _, other := range c.Others(n) {
			p := c.PeerProxy(n, other)
			p.Arm(faultproxy.ToClient, at, nil)
			if i%3 == 0 {
				p.Set(faultproxy.ToClient, faultproxy.Conditions{Flip: true})
			}
		}
		cluster.Hold(time.Duration(20+rng.IntN(100)) * time.Millisecond)
	}
	for _, other := range c.Others(n) {
		c.PeerProxy(n, other).Disarm()
	}
	installed(n, before)

	for i := range testkit.ByNight(2, 8) {
		n = c.Follower(0)
		before = generationOf(n)
		fallBehind(n, n.Kill)
		fetched := n.CountInLog("a checkpoint was fetched and verified")
		n.Start()
		if i%2 == 0 {
			// Kill the node during the installation.
			testkit.Await(t, "a checkpoint was fetched and verified",
				func() bool { return n.CountInLog("a checkpoint was fetched and verified") > fetched })
			cluster.Hold(time.Duration(rng.IntN(60)) * time.Millisecond)
		} else {
			cluster.Hold(time.Duration(rng.IntN(1500)) * time.Millisecond)
		}
		n.Kill()
		n.Start()
		installed(n, before)
	}
	l.stop()
	t.Logf("%d messages acknowledged", l.acked.Load())
	c.CompareStates()
}
