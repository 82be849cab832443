package operators

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/forming"
	"github.com/oncemq/oncemq/internal/testing/sim"
)

const (
	// tick is the step of the simulated clock.
	tick = 100 * time.Millisecond
	// splitLimit is how long two nodes that reach each other may serve as two clusters: two rounds at their slowest.
	splitLimit = 2 * (time.Second + slowestAnswer + 2*tick)
	// patience is how long the operator waits for something that must happen.
	patience = time.Minute
)

// cluster identifies a cluster and its timeline, which the node origin has started.
type cluster struct {
	id       byte
	timeline uint16
	origin   command.NodeID
}

// hex returns the cluster's ID as nodes report it.
func (c cluster) hex() string { return fmt.Sprintf("%x", [16]byte{c.id}) }

// volume is a data directory that is not empty.
type volume struct {
	cluster  cluster
	node     command.NodeID
	marker   forming.State
	halt     forming.Halt
	replaces string // as in forming.Status
	restored bool   // it comes from a backup
	disk     *sim.Disk
	removed  bool // a member has told its node that it was removed
}

// host is a machine with its settings. A supervisor restarts its process while it is enabled.
type host struct {
	forming.Item
	list    forming.List
	secret  int
	volume  *volume   // nil while the directory is empty
	shelf   []*volume // volumes that were taken away from it
	process *process  // nil while it is down

	enabled  bool
	cutUntil time.Duration // until then, it reaches no other host
	copied   bool          // its settings are meant for another cluster

	ignoresSites bool // like v0.5.0, it does not compare its members' sites with its list
}

// violation ends a run, as the value of a panic.
type violation string

// world is one run.
type world struct {
	rng    *rand.Rand
	now    time.Duration
	serial uint64
	counts map[string]int
	logf   func(format string, args ...any)

	hosts  []*host // all machines
	listed []*host // those that should form the cluster
	rough  bool    // answers and frames are delayed
	retain int64   // replica.Limits.RetainBytes

	kept          cluster // the cluster that a careful operator expects
	protected     []*host // hosts that must not halt
	listsDiffered bool    // some host has had a wrong list

	clusters  byte
	served    map[cluster]bool
	mountedAt time.Duration              // when data last appeared other than by a join
	splits    map[[2]*host]time.Duration // for how long each pair has served as two clusters
}

func (w *world) next() uint64 {
	w.serial++
	return w.serial
}

func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d))) }

// note counts an event, and adds it to the transcript.
func (w *world) note(h *host, event string) {
	w.counts[event]++
	w.logf("%v %s: %s", w.now, h.Peer, event)
}

func (w *world) fail(format string, args ...any) {
	lines := []string{fmt.Sprintf(format, args...)}
	for _, h := range w.hosts {
		if p := h.process; p != nil {
			lines = append(lines, p.String())
		}
	}
	panic(violation(strings.Join(lines, "\n")))
}

func (w *world) must(err error) {
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *world) addHost(name, peer, site string) *host {
	h := &host{Item: forming.Item{Name: name, Peer: peer, Site: site}}
	w.hosts = append(w.hosts, h)
	return h
}

func (w *world) newVolume(c cluster, node command.NodeID, marker forming.State) *volume {
	disk := sim.NewDisk(rand.New(rand.NewPCG(w.rng.Uint64(), 0)), sim.DiskOptions{})
	return &volume{cluster: c, node: node, marker: marker, replaces: forming.ReplacesNothing, disk: disk}
}

func (w *world) newCluster(timeline uint16, origin command.NodeID) cluster {
	w.clusters++
	return cluster{w.clusters * 101, timeline, origin} // the order of the IDs says nothing about age
}

func (w *world) reaches(a, b *host) bool {
	return a.process != nil && b.process != nil && (a == b || w.now >= max(a.cutUntil, b.cutUntil))
}

// step advances the clock by one tick. In a rough run, the replicas may not finish their exchanges within it.
func (w *world) step() {
	w.now += tick
	for _, h := range w.hosts {
		if h.enabled && h.process == nil && (h.volume == nil || !h.volume.removed) && !w.oneIn(3) {
			w.start(h)
		}
	}
	w.each((*process).connect)
	w.each((*process).maintain)
	passes := 20
	if w.rough {
		passes = 1 + w.rng.IntN(8)
	}
	for busy := true; busy && passes > 0; passes-- {
		busy = false
		w.each(func(p *process) { busy = p.replicate() || busy })
	}
	for _, h := range w.hosts {
		if h.process != nil {
			h.process.form()
		}
	}
	w.checkOneCluster()
	w.checkProtected()
}

// each calls f for the processes that run a replica.
func (w *world) each(f func(*process)) {
	for _, h := range w.hosts {
		if h.process != nil && h.process.replica != nil {
			f(h.process)
		}
	}
}

// within steps until ok holds or d has passed, and reports whether it holds.
func (w *world) within(d time.Duration, ok func() bool) bool {
	for end := w.now + d; !ok(); w.step() {
		if w.now >= end {
			return false
		}
	}
	return true
}

func (w *world) pass(d time.Duration) { w.within(d, func() bool { return false }) }

func (w *world) await(what string, ok func() bool) {
	if !w.within(patience, ok) {
		w.fail("the operator waits in vain until %s", what)
	}
}

// checkOneCluster checks that nodes that list and reach each other do not serve as two clusters (C17).
func (w *world) checkOneCluster() {
	for i, a := range w.hosts {
		for _, b := range w.hosts[:i] {
			pair := [2]*host{a, b}
			if !w.split(a, b) {
				delete(w.splits, pair)
				continue
			}
			w.splits[pair] += tick
			if w.splits[pair] > splitLimit {
				w.fail("%s and %s serve as two clusters", a.Name, b.Name)
			}
		}
	}
}

// split leaves out promotions between nodes with different secrets. Package peer fences those, and does not run here.
func (w *world) split(a, b *host) bool {
	return a.volume != nil && b.volume != nil && a.volume.cluster != b.volume.cluster && a.serves() && b.serves() &&
		w.reaches(a, b) && (a.secret == b.secret || a.volume.cluster.id != b.volume.cluster.id) &&
		slices.Contains(a.process.list, b.Item) && slices.Contains(b.process.list, a.Item)
}

func (h *host) hasReplica() bool {
	return h.process != nil && h.process.replica != nil && h.process.opened == h.volume
}

func (h *host) serves() bool {
	return h.hasReplica() && h.process.machine.Serves() && h.process.replica.Ready() == nil
}

func (h *host) halted() bool { return h.process != nil && h.process.machine.Halted() }

// ready is the host's answer to /readyz?exclude=service.
func (h *host) ready() bool {
	if !h.serves() {
		return false
	}
	v := h.process.observe()
	return v.AwaitsVote(h.process.list) == nil
}

// green reports whether all listed hosts are ready, in one cluster.
func (w *world) green() bool {
	return !slices.ContainsFunc(w.listed, func(h *host) bool {
		return !h.ready() || h.volume.cluster != w.listed[0].volume.cluster
	})
}
