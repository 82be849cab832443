package faults

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/demo"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// nodes is the default size of a cluster.
const nodes, maxNodes = 3, 5

// failover limits the time to the next commit after a leader is lost. The goal is 2.5 s.
var failover = timeLimit(10 * time.Second)

// timeLimit returns d in the long form, which needs an idle machine. The fast form only waits for what must happen.
func timeLimit(d time.Duration) time.Duration { return testkit.ByForm(max(d, testkit.Patience), d) }

// progress is the number of commits that shows that the cluster works.
var progress = testkit.ByForm(20, 100)

// rounds is how often a short scenario injects its fault.
var rounds = testkit.ByNight(1, 2)

// Options configure the cluster and the workload of a Scenario.
type Options struct {
	// Nodes is 3 or 5. The default is 3.
	Nodes int
	// Proxies puts a proxy in front of every node, and between every pair of nodes in each direction.
	Proxies bool
	// Disks creates the file system for a node's data. If it is nil, the nodes use a temporary directory.
	Disks func(sc *Scenario, node int) Disk
	// Wrap is passed on as localcluster.Config.Wrap.
	Wrap func(node int) []string
	// Flags are added to the nodes' command lines.
	Flags []string
	// Rate limits the orders per second. The default is 300, or 50 in the fast form.
	Rate int
	// CallTimeout limits each call of the workload's clients. The default is 30 s in the long form.
	CallTimeout time.Duration
}

// Scenario runs the demo's workload on a cluster, injects faults, and records them in an event log. Call its
// methods from the test's goroutine, inside the function passed to Run.
type Scenario struct {
	*cluster.Cluster
	tb             testing.TB
	dir            string // kept if the test fails
	options        Options
	disks          [maxNodes + 1]Disk
	recoveriesSeen [maxNodes + 1]int  // the recoveries in each node's log at the last check
	differs        [maxNodes + 1]bool // the test has changed this node's state, so its log may report a difference
	events         *eventLog

	// Run sets these.
	ctx     context.Context
	checker *demo.Checker
	longest time.Duration // the longest time without a commit
}

// New starts a cluster, which stops when the test ends.
func New(tb testing.TB, o Options) *Scenario {
	tb.Helper()
	if o.Rate == 0 {
		o.Rate = testkit.ByForm(50, 300)
	}
	if o.CallTimeout == 0 {
		o.CallTimeout = timeLimit(30 * time.Second)
	}
	if o.Nodes == 0 {
		o.Nodes = nodes
	}
	sc := &Scenario{tb: tb, options: o}
	sc.createDir()
	cfg := localcluster.Config{Dir: sc.dir, Nodes: o.Nodes, Wrap: o.Wrap, Flags: o.Flags}
	if o.Disks != nil {
		for id := 1; id <= o.Nodes; id++ {
			sc.disks[id] = o.Disks(sc, id)
		}
		cfg.Data = func(node int) string { return filepath.Join(sc.disks[node].Path(), "data") }
	}
	if o.Proxies {
		sc.Cluster = cluster.StartWithPeerProxies(tb, cfg).WithClientProxies()
	} else {
		sc.Cluster = cluster.StartWith(tb, cfg)
	}
	return sc
}

// createDir creates the scenario's directory and event log. They are removed if the test passes.
func (sc *Scenario) createDir() {
	sc.tb.Helper()
	var err error
	if sc.dir, err = os.MkdirTemp("", "oncemq-faults-"); err != nil {
		sc.tb.Fatal(err)
	}
	if err := os.Chmod(sc.dir, 0o777); err != nil { // nodes may run as other users
		sc.tb.Fatal(err)
	}
	out, err := os.Create(filepath.Join(sc.dir, "events.log"))
	if err != nil {
		sc.tb.Fatal(err)
	}
	sc.events = &eventLog{out: out, begun: time.Now()}
	sc.tb.Cleanup(func() { // registered first, so it runs last
		_ = out.Close()
		if sc.tb.Failed() {
			sc.tb.Logf("data, logs and events.log are kept in %s", sc.dir)
			return
		}
		if err := os.RemoveAll(sc.dir); err != nil {
			sc.tb.Error(err)
		}
	})
}

// urls returns a client's address list, starting at the node with index first. It uses the proxies if there are
// any.
func (sc *Scenario) urls(first int) string {
	if !sc.options.Proxies {
		return sc.Cluster.Cluster.URLs(first)
	}
	return sc.ProxyURLs(first)
}

// Run runs the workload while inject disturbs it. Before inject returns, it must end every fault and start
// every node. Run then waits until all nodes are ready, lets the workload finish, and checks the results.
func (sc *Scenario) Run(inject func()) demo.Result {
	sc.tb.Helper()
	var faults strings.Builder
	load := demo.Workload{
		Cluster: sc.Cluster.Cluster, URLs: sc.urls, Rate: sc.options.Rate,
		CallTimeout: sc.options.CallTimeout, Out: sc.events, Faults: &faults,
	}
	sc.events.begun = time.Now() // matches the workload's clock
	res, err := load.Run(sc.tb.Context(), func(ctx context.Context, c *demo.Checker) error {
		sc.ctx, sc.checker = ctx, c
		sc.Commits(progress, 3*failover) // the workload must be running before the first fault
		longest := sc.watchCommitGaps()
		defer func() { sc.longest = longest() }()
		inject()
		sc.Note("all faults have ended")
		for _, n := range sc.Nodes {
			n.WaitReady()
		}
		sc.Commits(progress, 3*failover)
		return nil
	})
	if err != nil {
		sc.tb.Errorf("%v\n%s", err, faults.String())
	}
	sc.checkLogs()
	sc.tb.Logf("sent %d, committed %d, rolled back %d, unknown %d; %v at most without a commit",
		res.Sent, res.Committed, res.RolledBack, res.Unknown, sc.longest.Round(10*time.Millisecond))
	return res
}

// For waits for d. It fails the test if the workload stops in that time.
func (sc *Scenario) For(d time.Duration) {
	sc.tb.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-sc.ctx.Done():
		sc.tb.Fatalf("the workload ended early: %v", context.Cause(sc.ctx))
	}
}

// Until polls cond every 20 ms and returns how long it took to hold. It fails the test after [timeLimit] of limit.
func (sc *Scenario) Until(limit time.Duration, what string, cond func() bool) time.Duration {
	sc.tb.Helper()
	limit = timeLimit(limit)
	begun := time.Now()
	for !cond() {
		if time.Since(begun) > limit {
			sc.tb.Fatalf("timed out after %v waiting for %s", limit, what)
		}
		sc.For(20 * time.Millisecond)
	}
	return time.Since(begun)
}

// Commits waits for n more commits, and returns how long that took (K10). Each commit must come within limit of the
// one before. Their rate depends on the machine's load, so all of them together get six times as long.
func (sc *Scenario) Commits(n int, limit time.Duration) time.Duration {
	sc.tb.Helper()
	before := sc.checker.Counts().Committed
	seen, progressed := before, time.Now()
	took := sc.Until(6*limit, fmt.Sprintf("%d commits", n), func() bool {
		if now := sc.checker.Counts().Committed; now > seen {
			seen, progressed = now, time.Now()
		} else if time.Since(progressed) > limit {
			sc.tb.Fatalf("no commit for %v, after %d of %d", limit, seen-before, n)
		}
		return seen >= before+n
	})
	sc.Note("%d commits after %v", n, took.Round(time.Millisecond))
	return took
}

// NoCommits checks that nothing is committed for d. It first waits for grace, so that replies in flight can
// arrive.
func (sc *Scenario) NoCommits(grace, d time.Duration) {
	sc.tb.Helper()
	sc.For(grace)
	before := sc.checker.Counts().Committed
	sc.For(d)
	if after := sc.checker.Counts().Committed; after != before {
		sc.tb.Errorf("%d commits without a majority", after-before)
	}
}

// Term returns the leader's Raft term.
func (sc *Scenario) Term() uint64 {
	sc.tb.Helper()
	return sc.awaitStatus(sc.Leader()).Term
}

// awaitStatus asks a node for its status until it answers.
func (sc *Scenario) awaitStatus(n *cluster.Node) (st adminapi.Status) {
	sc.tb.Helper()
	sc.Until(failover, fmt.Sprint("the status of node ", n.ID), func() bool {
		var err error
		st, err = n.Status(sc.ctx)
		return err == nil
	})
	return st
}

// LeaderAmong waits until one of the nodes is the leader, and returns how long that took.
func (sc *Scenario) LeaderAmong(list []*cluster.Node, limit time.Duration) time.Duration {
	sc.tb.Helper()
	took := sc.Until(limit, "a new leader", func() bool {
		for _, n := range list {
			if st, err := n.Status(sc.ctx); err == nil && st.Role == "leader" {
				return true
			}
		}
		return false
	})
	sc.Note("new leader after %v", took.Round(time.Millisecond))
	return took
}

// Kill sends SIGKILL to the nodes, and waits until they have exited.
func (sc *Scenario) Kill(list ...*cluster.Node) {
	for _, n := range list {
		n.Signal(syscall.SIGKILL)
		sc.Note("kill -9 node %d", n.ID)
	}
	for _, n := range list {
		n.Wait()
	}
}

// Start starts stopped nodes, and waits until they are ready.
func (sc *Scenario) Start(list ...*cluster.Node) {
	sc.tb.Helper()
	for _, n := range list {
		n.Start()
		sc.Note("node %d is started", n.ID)
	}
	for _, n := range list {
		n.WaitReady()
		sc.Note("node %d is ready", n.ID)
	}
}

// recoveryMessage is logged by a node that has found corruption and fetches its data from the others (C14).
const recoveryMessage = "recovering from the others"

// StartCorrupt starts a node whose directory is corrupt or has lost synced data, and waits until it has
// recovered.
func (sc *Scenario) StartCorrupt(n *cluster.Node) {
	sc.tb.Helper()
	n.Start()
	sc.Recovered(n)
}

// Recovered waits until a node has logged one more recovery, and then until it is ready.
func (sc *Scenario) Recovered(n *cluster.Node) {
	sc.tb.Helper()
	sc.recoveriesSeen[n.ID]++
	took := sc.Until(time.Minute, fmt.Sprintf("node %d to detect the corruption", n.ID),
		func() bool { return n.CountInLog(recoveryMessage) >= sc.recoveriesSeen[n.ID] })
	sc.recoveriesSeen[n.ID] = n.CountInLog(recoveryMessage)
	began := time.Now()
	n.WaitReady()
	sc.Note("node %d detected the corruption after %v, and was ready %v later", n.ID, took.Round(time.Millisecond),
		time.Since(began).Round(time.Millisecond))
}

// ExitsWith waits until a node has exited by itself, and checks its exit status (K14).
func (sc *Scenario) ExitsWith(n *cluster.Node, code int, limit time.Duration) {
	sc.tb.Helper()
	done := make(chan struct{})
	go func() { n.Wait(); close(done) }()
	took := sc.Until(limit, fmt.Sprintf("node %d to exit", n.ID), func() bool {
		select {
		case <-done:
			return true
		default:
			return false
		}
	})
	sc.Note("node %d ended after %v with status %d", n.ID, took.Round(time.Millisecond), n.ExitCode())
	if got := n.ExitCode(); got != code {
		sc.tb.Errorf("node %d ended with status %d, want %d", n.ID, got, code)
	}
}

// differsMessage is logged by a node whose state differs from the others' (K8).
const differsMessage = "state differs"

// forbiddenInLogs are texts that no node may log (K14).
var forbiddenInLogs = []string{"panic:", "DATA RACE", "fatal error:", "deadlock", differsMessage}

// checkLogs fails the test if a log contains a forbidden text.
func (sc *Scenario) checkLogs() {
	sc.tb.Helper()
	for _, n := range sc.Nodes {
		f, err := os.Open(n.LogPath)
		if err != nil {
			sc.tb.Error(err)
			continue
		}
		lines := bufio.NewScanner(f)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			for _, word := range forbiddenInLogs {
				if strings.Contains(lines.Text(), word) && !(sc.differs[n.ID] && word == differsMessage) {
					sc.tb.Errorf("node %d wrote %q", n.ID, lines.Text())
				}
			}
		}
		if err := lines.Err(); err != nil {
			sc.tb.Error(err)
		}
		_ = f.Close()
	}
}

// Note writes a line to the event log.
func (sc *Scenario) Note(format string, args ...any) { sc.events.note(format, args...) }

// eventLog is the timeline of a run: the faults, and what the clients saw.
type eventLog struct {
	mu    sync.Mutex
	out   io.Writer
	begun time.Time
}

// Write adds the workload's output.
func (d *eventLog) Write(b []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.out.Write(b)
}

func (d *eventLog) note(format string, args ...any) {
	_, _ = fmt.Fprintf(d, "%6.1fs  FAULT %s\n", time.Since(d.begun).Seconds(), fmt.Sprintf(format, args...))
}
