package faults

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Nemesis injects two or three faults at a time, chosen by a seed.
type Nemesis struct {
	sc     *Scenario
	rng    *rand.Rand
	faults []fault      // all faults that this machine supports
	order  []int        // shuffled indexes, so that each fault happens once before any repeats
	dead   map[int]bool // the nodes that this round has killed
	traced map[int]bool // the nodes that this round has attached strace to
	after  []func()     // steps to run when all nodes are started again
	// corrupted is the node whose directory this round has corrupted, or nil. A second one would leave no
	// majority.
	corrupted *cluster.Node

	counts   map[string]int // how often each fault happened, by name
	combined [4]int         // the number of rounds with 0 to 3 faults
	pairs    map[[2]string]bool
	slow     time.Duration // the longest wait for 50 commits after a round
}

// fault is one kind of fault. begin injects it and returns a function that ends it, or nil if the fault cannot
// happen to that node now. Nodes that it kills stay in Nemesis.dead until the round is over.
type fault struct {
	name  string
	begin func(n *cluster.Node) (restore func())
}

// NewNemesis needs a Scenario with proxies. It includes the faults that need separate disks, root or strace
// only if those are available.
func (sc *Scenario) NewNemesis(seed uint64) *Nemesis {
	x := &Nemesis{
		sc: sc, rng: rand.New(rand.NewPCG(seed, 0x6e656d)), counts: make(map[string]int),
		pairs: make(map[[2]string]bool),
	}
	x.faults = []fault{
		{"kill", x.kill},
		{"kill all", x.killAll},
		{"stop", x.stop},
		{"pulses", x.pulses},
		{"isolate", x.isolate},
		{"one way", x.oneWay},
		{"cut link", x.cutLink},
		{"slow link", x.link(faultproxy.Conditions{Delay: 50 * time.Millisecond})},
		{"narrow link", x.link(faultproxy.Conditions{Rate: 125_000})},
		{"flip a bit", x.flipBit},
		{"stall clients", x.stallClients},
		{"reset clients", x.resetClients},
		{"bit in the log", x.bitIn("log")},
		{"bit in the state", x.bitIn("state")},
		{"bit in a small file", x.bitIn(".")},
		{"bit while it runs", x.bitWhileRunning},
		{"truncated segment", x.truncateSegment},
		{"missing file", x.removeFile},
		{"transfer", x.transfer},
		{"drain", x.drain},
	}
	if os.Getenv(inNamespacesEnv) != "" {
		x.faults = append(x.faults, fault{"starve", x.starve})
	}
	if sc.options.Disks != nil {
		x.faults = append(x.faults, fault{"power loss", x.powerLoss}, fault{"power loss of all", x.powerLossOfAll},
			fault{"disk full", x.diskFull})
	}
	if _, err := exec.LookPath("strace"); err == nil {
		x.faults = append(x.faults, fault{"sync fails", x.syncFails}, fault{"slow disk", x.slowDisk})
	}
	return x
}

// Round injects two or three faults, at most 2 s apart, and lets them last up to 6 s more. It ends them in
// random order, and then commits must resume.
func (x *Nemesis) Round() {
	x.sc.tb.Helper()
	x.dead = make(map[int]bool)
	x.traced = make(map[int]bool)
	x.after = nil
	x.corrupted = nil
	var restores []func()
	var names []string
	for range 2 + x.rng.IntN(2) {
		h := x.nextFault()
		if restore := h.begin(x.victim()); restore != nil {
			restores, names = append(restores, restore), append(names, h.name)
		}
		x.pause(2 * time.Second)
	}
	x.count(names)
	x.pause(6 * time.Second)
	for _, i := range x.rng.Perm(len(restores)) {
		restores[i]()
		x.pause(time.Second)
	}
	for _, node := range x.sc.Nodes {
		if x.dead[node.ID] {
			node.Start()
			x.sc.Note("node %d is started", node.ID)
		}
	}
	x.sc.Note("all faults have ended")
	for _, do := range x.after {
		do()
	}
	for _, node := range x.sc.Nodes {
		node.WaitReady()
	}
	x.slow = max(x.slow, x.sc.Commits(50, 2*failover))
}

// nextFault returns the next fault in the shuffled order.
func (x *Nemesis) nextFault() fault {
	if len(x.order) == 0 {
		x.order = x.rng.Perm(len(x.faults))
	}
	h := x.faults[x.order[0]]
	x.order = x.order[1:]
	return h
}

func (x *Nemesis) count(names []string) {
	x.combined[len(names)]++
	for i, a := range names {
		x.counts[a]++
		for _, b := range names[:i] {
			x.pairs[[2]string{min(a, b), max(a, b)}] = true
		}
	}
}

func (x *Nemesis) rounds() int {
	return x.combined[0] + x.combined[1] + x.combined[2] + x.combined[3]
}

// Table reports how often each fault happened, the throughput, and the longest pauses.
func (x *Nemesis) Table(committed int, took time.Duration) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-20s%6s\n", "fault", "count")
	for _, h := range x.faults {
		fmt.Fprintf(&b, "%-20s%6d\n", h.name, x.counts[h.name])
	}
	fmt.Fprintf(&b, "%d rounds: %d of two faults at a time, %d of three; %d different pairs of %d\n",
		x.rounds(), x.combined[2], x.combined[3], len(x.pairs), len(x.faults)*(len(x.faults)-1)/2)
	fmt.Fprintf(&b, "%d transactions in %v, %.0f a second; longest time without a commit %v; "+
		"50 commits after a round took %v at most",
		committed, took.Round(time.Second), float64(committed)/took.Seconds(), x.sc.longest.Round(10*time.Millisecond),
		x.slow.Round(10*time.Millisecond))
	return b.String()
}

// pause waits for a random time of up to d.
func (x *Nemesis) pause(d time.Duration) { x.sc.For(time.Duration(x.rng.Int64N(int64(d)))) }

// victim returns the leader, if there is one, half of the time, and otherwise a random node.
func (x *Nemesis) victim() *cluster.Node {
	n := x.sc.Nodes[x.rng.IntN(nodes)]
	if x.rng.IntN(2) == 0 {
		return n
	}
	for _, other := range x.sc.Nodes {
		if x.dead[other.ID] {
			continue
		}
		if st, err := other.Status(x.sc.ctx); err == nil && st.Role == "leader" {
			return other
		}
	}
	return n
}

// end marks the nodes as dead and calls kill on them. Some may be dead already.
func (x *Nemesis) end(kill func(list ...*cluster.Node), list ...*cluster.Node) {
	for _, n := range list {
		x.dead[n.ID] = true
	}
	kill(list...)
}

func (x *Nemesis) kill(n *cluster.Node) func() {
	x.end(x.sc.Kill, n)
	return func() {}
}

func (x *Nemesis) powerLoss(n *cluster.Node) func() {
	x.end(x.sc.PowerLoss, n)
	return func() {}
}

func (x *Nemesis) powerLossOfAll(*cluster.Node) func() {
	x.end(x.sc.PowerLoss, x.sc.Nodes...)
	return func() {}
}

func (x *Nemesis) stop(n *cluster.Node) func() {
	x.sc.Pause(n)
	return func() { x.sc.Resume(n) }
}

func (x *Nemesis) isolate(n *cluster.Node) func() { return x.sc.Isolate(n) }

func (x *Nemesis) oneWay(n *cluster.Node) func() {
	for _, other := range x.sc.Others(n) {
		x.sc.Link(other, n, faultproxy.Conditions{Stall: true})
	}
	return func() {
		for _, other := range x.sc.Others(n) {
			x.sc.Link(other, n, faultproxy.Conditions{})
		}
	}
}

func (x *Nemesis) cutLink(n *cluster.Node) func() {
	other := x.sc.Others(n)[x.rng.IntN(nodes-1)]
	set := func(on bool) {
		x.sc.PeerProxy(n, other).Refuse(on)
		x.sc.PeerProxy(other, n).Refuse(on)
		x.sc.Note("link of %d and %d is cut: %v", n.ID, other.ID, on)
	}
	set(true)
	return func() { set(false) }
}

func (x *Nemesis) stallClients(n *cluster.Node) func() {
	dir := []faultproxy.Direction{faultproxy.ToServer, faultproxy.ToClient}[x.rng.IntN(2)]
	set := func(on bool) {
		n.Proxy.Set(dir, faultproxy.Conditions{Stall: on})
		x.sc.Note("clients of node %d are stalled (towards the node: %v): %v", n.ID, dir == faultproxy.ToServer, on)
	}
	set(true)
	return func() { set(false) }
}

// link returns a fault that sets conditions on all that a node sends to the others.
func (x *Nemesis) link(c faultproxy.Conditions) func(n *cluster.Node) func() {
	return func(n *cluster.Node) func() {
		for _, other := range x.sc.Others(n) {
			x.sc.Link(n, other, c)
		}
		return func() {
			for _, other := range x.sc.Others(n) {
				x.sc.Link(n, other, faultproxy.Conditions{})
			}
		}
	}
}

func (x *Nemesis) flipBit(n *cluster.Node) func() {
	other := x.sc.Others(n)[x.rng.IntN(nodes-1)]
	x.sc.Link(n, other, faultproxy.Conditions{Flip: true})
	return func() { x.sc.Link(n, other, faultproxy.Conditions{}) }
}

func (x *Nemesis) killAll(*cluster.Node) func() {
	x.end(x.sc.Kill, x.sc.Nodes...)
	return func() {}
}

// pulses pauses a node for 200 ms, five times.
func (x *Nemesis) pulses(n *cluster.Node) func() {
	for range 5 {
		x.sc.Pause(n)
		x.sc.For(200 * time.Millisecond)
		x.sc.Resume(n)
		x.sc.For(200 * time.Millisecond)
	}
	return func() {}
}

func (x *Nemesis) resetClients(n *cluster.Node) func() {
	n.Proxy.Cut()
	x.sc.Note("the clients of node %d are cut off", n.ID)
	return func() {}
}

func (x *Nemesis) starve(n *cluster.Node) func() {
	if x.dead[n.ID] {
		return nil
	}
	hog, restore := x.sc.deprioritize(n)
	return func() {
		if x.dead[n.ID] { // another process may have its PID by now
			hog()
			return
		}
		restore()
	}
}

func (x *Nemesis) diskFull(n *cluster.Node) func() {
	if x.dead[n.ID] {
		return nil
	}
	n.ExpectEnd() // it may exit, because it cannot write
	x.dead[n.ID] = true
	empty := x.sc.Fill(n, 64<<10)
	return func() {
		x.sc.Kill(n)
		empty()
	}
}

func (x *Nemesis) syncFails(n *cluster.Node) func() {
	if x.dead[n.ID] || x.traced[n.ID] {
		return nil
	}
	n.ExpectEnd()
	x.dead[n.ID], x.traced[n.ID] = true, true
	end := x.sc.Trace(n, "fsync,fdatasync", "error=EIO:when=1")
	return func() {
		x.sc.Resume(n) // it may have been paused before it could sync
		x.sc.Kill(n)   // it may have had nothing to sync
		end()
	}
}

func (x *Nemesis) slowDisk(n *cluster.Node) func() {
	if x.dead[n.ID] || x.traced[n.ID] {
		return nil
	}
	x.traced[n.ID] = true
	return x.sc.Trace(n, "fsync,fdatasync", "delay_enter=100000")
}
