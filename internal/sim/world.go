package sim

import (
	"fmt"
	"io"
	"runtime/debug"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// Config is one world.
type Config struct {
	// Seed decides everything.
	Seed uint64
	// Liveness heals only a majority. The other nodes stay dead, frozen, partly cut off or with bad disks, and all
	// clients must still finish within a bound (K10). Without it, all nodes are healed.
	Liveness bool
	// Nodes is 1 or 3 (default 3, and now and then 1 by the seed).
	Nodes int
	// Five makes it a world with five voters, of which two fail at once. Nodes must be 0.
	Five bool
	// Vendors adds clients that speak the protocols of other brokers.
	Vendors bool
	// Skip drops the faults with these numbers, in the order of their planning: the shrinker's.
	Skip map[int]bool
	// Jobs, if not 0, bounds the clients: the shrinker's.
	Jobs int
	// Retain, if not 0, is how many bytes of the log are kept for a node that is behind: few, so that it needs a checkpoint.
	Retain int64
	// MaxSteps bounds the events (default 3 million).
	MaxSteps int
	// Judge says what is wrong with an object's history, "" for nothing (K7); nil: nobody does.
	Judge func(*Object) string
	// Trace takes the transcript; nil: only its hash is kept.
	Trace io.Writer
}

// Result is how a world ended.
type Result struct {
	// Violations are what the checkers found, empty for a good world.
	Violations []string
	// Sum is a hash over the transcript and all bytes on all wires.
	Sum uint64
	// Coverage counts what happened (K15).
	Coverage map[string]int
	// Planned is how many faults were drawn, Faults how many of them were not left out, Clients how many clients there were, Ops how many operations clients asked for, Steps how many events there were.
	Planned, Faults, Clients, Ops, Steps int
	// Time is how long the world lasted, in its own time.
	Time time.Duration
}

// world is one run. It takes its parts through the phases: start, faults, healing, drain and verdict.
type world struct {
	*kernel
	checker  *checker
	cluster  *cluster
	workload *workload
	injector *injector
}

// Run is one world from its beginning to its verdict. A panic, of the product or of the world, is a violation.
func Run(cfg Config) (r *Result) {
	if cfg.MaxSteps == 0 {
		cfg.MaxSteps = 300_000
	}
	w := newWorld(cfg)
	defer func() {
		if p := recover(); p != nil {
			w.fail("K14", "panic: %v", p)
			w.violations[len(w.violations)-1] += "\n" + string(debug.Stack()) // addresses differ: not in the transcript
			r = w.result()
		}
	}()
	w.knobs = w.turnKnobs()
	if cfg.Retain > 0 {
		w.knobs.limits.RetainBytes, w.knobs.limits.LogFlushBytes, w.knobs.limits.KeepEvery = cfg.Retain, cfg.Retain, 50*time.Millisecond
	}
	w.say("seed %d, liveness %v, knobs %+v", cfg.Seed, cfg.Liveness, w.knobs)
	w.found()
	w.startJobs()
	w.injector.planFaults()
	w.injector.planOrdeal()
	w.injector.planDoubleFaults()
	w.cluster.runUntil(w.knobs.length, nil)
	w.heal()
	w.workOn()
	w.finish()
	return w.verdict()
}

// verdict drains the queues and calls the checkers.
func (w *world) verdict() *Result {
	w.drain()
	w.check()
	w.close()
	w.checker.judge()
	w.say("end: %d operations, %d faults, %d violations", w.ops, w.injector.faults, len(w.violations))
	return w.result()
}

// result is what there is to be said of the world up to now.
func (w *world) result() *Result {
	return &Result{
		Violations: w.violations, Sum: w.trace.sum, Coverage: w.coverage, Planned: w.knobs.faults, Faults: w.injector.faults,
		Clients: len(w.workload.jobs), Ops: w.ops, Steps: w.steps, Time: w.now,
	}
}

// close ends what goes on in real disks, and lets all that they hold count for the world's sum.
func (w *world) close() {
	for _, n := range w.cluster.nodes {
		n.disk.Kill()
		if n.disk.real != nil {
			n.disk.real.each(w.mix)
		}
	}
}

// found makes the nodes and starts them.
func (w *world) found() {
	count := w.cfg.Nodes
	if w.cfg.Five {
		count = w.fiveFounders()
	} else if count == 0 {
		count = 3
		if w.chance(5) {
			count = 1
		}
	}
	for range count {
		w.cluster.founders = append(w.cluster.founders, command.NodeID(w.cluster.newNode(count == 1).id))
	}
	w.cluster.configs = []configured{{0, state.Configuration{Voters: w.cluster.founders}}}
	for _, n := range w.cluster.nodes {
		n.start()
	}
	w.cluster.runUntil(5*time.Second, func() bool {
		for _, n := range w.cluster.nodes {
			if n.epoch == 0 {
				return false
			}
		}
		return true
	})
	for _, n := range w.cluster.nodes {
		if n.epoch == 0 {
			w.fail("K10", "n%d has no epoch 5 s after the start", n.id)
		}
	}
	if w.knobs.members {
		w.cluster.startOperator()
	}
}

// startJobs starts the clients.
func (w *world) startJobs() {
	queues := []string{"a", "b", "c"}
	any := func() string { return queues[w.rng.IntN(len(queues))] }
	kinds := w.knobs.clients
	if w.cfg.Jobs > 0 {
		kinds = min(kinds, w.cfg.Jobs)
	}
	for i := range kinds {
		size := 10 + w.rng.IntN(w.knobs.size)
		switch pick := w.rng.IntN(10); {
		case i == 0 || pick < 3:
			w.workload.jobs = append(w.workload.jobs, w.workload.newProducer(fmt.Sprintf("p%d", i), any(), 2*size))
		case i == 1 || pick < 6:
			w.workload.jobs = append(w.workload.jobs,
				w.workload.newMover(fmt.Sprintf("t%d", i), any(), []string{any(), any()}, size))
		case pick < 8:
			c := w.workload.newConsumer(fmt.Sprintf("c%d", i), any(), size)
			if w.knobs.traits && w.chance(40) {
				c.color = colors[w.rng.IntN(len(colors))]
			}
			w.workload.jobs = append(w.workload.jobs, c)
		default:
			w.workload.jobs = append(w.workload.jobs, w.workload.newPlain(fmt.Sprintf("j%d", i), any(), any(), size))
		}
	}
	room := 100
	if w.cfg.Jobs > 0 {
		room = w.cfg.Jobs - len(w.workload.jobs)
	}
	w.workload.startAdmins(room)
	if w.cfg.Jobs > 0 {
		room = w.cfg.Jobs - len(w.workload.jobs)
	}
	w.workload.startStrangers(room, any)
	if w.cfg.Jobs > 0 {
		room = w.cfg.Jobs - len(w.workload.jobs)
	}
	if w.cfg.Vendors {
		w.workload.startVendors(room, any)
	}
}

// knobs are a seed's own settings: half of the seeds turn some of them far from where they usually stand.
type knobs struct {
	length                 time.Duration // of the workload
	clients, size          int
	think                  time.Duration
	clientDelay, nodeDelay [2]time.Duration
	disk, apply, restart   [2]time.Duration
	wakeup                 time.Duration // how late a process may look at what came
	split                  int           // percent of writes that arrive in two pieces
	drift                  int           // of monotonic clocks, millionths
	faults                 int
	wild                   bool // the network between nodes isn't TCP
	drop, duplicate        int  // percent
	reorder, corrupt       int  // percent, per mille
	idle, txIdle           time.Duration
	limits                 replica.Limits
	flush                  int  // bytes of state changes that stay in memory
	real                   bool // disks are the product's own, instead of the twins
	members                bool // an operator changes the members
	ordeal                 bool // a node recovers under hard conditions
	admins, churn          bool // queues are administered: by themselves, and under clients
	polls, twins, numbers  bool // there are such clients
	hostile                bool
	topics                 bool // there is a topic, with publishers and readers
	traits                 bool // messages have priorities, selectors look at them, some expire or are delayed
	ordered                bool // there is a queue with groups, or an exclusive one
	repeats                bool // there is a queue whose messages have duplicate ids
	prepares               bool // there is a transaction manager
	features               bool // policies, pause, wildcards, temporary queues and grants are played
}

func (w *world) turnKnobs() knobs {
	ms := time.Millisecond
	k := knobs{
		length: w.between(6*time.Second, 12*time.Second), clients: 3 + w.rng.IntN(4), size: 20, think: 60 * ms,
		clientDelay: [2]time.Duration{ms / 20, ms}, nodeDelay: [2]time.Duration{ms / 20, ms},
		disk: [2]time.Duration{ms / 10, 3 * ms}, apply: [2]time.Duration{ms / 50, ms / 2},
		restart: [2]time.Duration{50 * ms, 3 * time.Second}, wakeup: ms / 10, split: 20, drift: 200,
		faults: 3 + w.rng.IntN(5), idle: 5 * time.Second,
	}
	buggify := func(p int, f func()) {
		if w.chance(p) {
			f()
		}
	}
	buggify(25, func() { k.limits.EntryBytes = 1 + w.rng.IntN(400) })
	buggify(25, func() { k.limits.EntriesInFlight = 1 + w.rng.IntN(3) })
	buggify(25, func() { k.limits.KeepEvery = w.between(20*ms, 300*ms); k.limits.LogFlushBytes = 4 << 10 })
	buggify(25, func() { k.flush = 1 + w.rng.IntN(4<<10) })
	buggify(15, func() { k.limits.Tick = w.between(40*ms, 100*ms) })
	buggify(15, func() { k.disk[1] = w.between(5*ms, 60*ms) })
	buggify(10, func() { k.apply[1] = w.between(ms, 30*ms) })
	buggify(15, func() { k.nodeDelay[1] = w.between(ms, 40*ms) })
	buggify(15, func() { k.clientDelay[1] = w.between(ms, 40*ms) })
	buggify(15, func() { k.wakeup = w.between(ms, 10*ms) })
	buggify(20, func() { k.split = 90 })
	buggify(10, func() { k.txIdle = w.between(200*ms, 2*time.Second) })
	buggify(20, func() { k.think = 2 * ms; k.size = 60 })
	buggify(25, func() {
		k.wild, k.drop, k.duplicate, k.reorder, k.corrupt = true, w.rng.IntN(4), w.rng.IntN(6), w.rng.IntN(6), w.rng.IntN(4)
	})
	k.admins, k.churn = w.chance(30), w.chance(15)
	k.polls, k.twins, k.numbers, k.hostile = w.chance(30), w.chance(45), w.chance(40), w.chance(20)
	if k.ordeal = w.cfg.Nodes == 0 && w.cfg.Seed/4%8 == 2; k.ordeal {
		k.limits.KeepEvery = w.between(20*ms, 100*ms)
	}
	if k.members = w.cfg.Nodes == 0 && w.cfg.Seed/4%8 == 5; k.members {
		w.turnMemberKnobs(&k)
	}
	w.turnTraitKnobs(&k)
	if k.real = w.cfg.Seed%10 == 7 && !k.members; k.real {
		w.count("real disk")
		k.faults += 2
	}
	return k
}

// wild says that the network between nodes does what TCP doesn't.
func (w *kernel) wild() bool { return w.knobs.wild && !w.calm }
