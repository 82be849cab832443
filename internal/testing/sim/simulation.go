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

// Config describes one simulation.
type Config struct {
	// Seed determines every random choice.
	Seed uint64
	// Liveness heals only a majority. The other nodes stay dead, frozen, partly cut off or with bad disks, and all
	// clients must still finish within a bound (K10). Without it, all nodes are healed.
	Liveness bool
	// Nodes is the number of nodes, 1 or 3. If it is 0, the seed chooses, usually 3.
	Nodes int
	// Five gives the cluster five voters, of which two fail at once. Nodes must be 0.
	Five bool
	// Standby adds a second site, switches over between the two, and finally promotes one. Nodes must be 0.
	Standby bool
	// Vendors adds clients that speak the protocols of other brokers.
	Vendors bool
	// History makes all addresses keep a history.
	History bool
	// Schedules adds schedules, and makes the faults last for minutes.
	Schedules bool
	// Customers adds workers, and a customer who is busy, fails or hangs.
	Customers bool
	// Rates adds a queue with max-rate or group-rate.
	Rates bool
	// Stress adds steady traffic and a situation that random faults seldom produce. Nodes must be 0.
	Stress Stress
	// Skip leaves out the faults with these numbers, counted in the order of planning. The shrinker sets it.
	Skip map[int]bool
	// Jobs limits the number of clients, unless it is 0. The shrinker sets it.
	Jobs int
	// Retain, unless it is 0, is how many bytes of log are kept for a lagging node. A small value forces
	// checkpoints.
	Retain int64
	// MaxSteps limits the number of events. The default is 300,000, or five times that with Schedules.
	MaxSteps int
	// Judge checks an object's history for linearizability (K7), and returns the problem or "". If Judge is
	// nil, that check is skipped.
	Judge func(*Object) string
	// Trace receives the transcript. If it is nil, only the hash is kept.
	Trace io.Writer
}

// Result is the outcome of a simulation.
type Result struct {
	// Violations lists what the checkers found. It is empty if the run passed.
	Violations []string
	// Sum is a hash of the transcript and of all network traffic.
	Sum uint64
	// Coverage counts the situations that occurred, by name (K15).
	Coverage map[string]int
	// Planned is the number of faults that were chosen, and Faults the number that were not skipped. Clients,
	// Ops and Steps count the clients, their operations and the events.
	Planned, Faults, Clients, Ops, Steps int
	// Time is the simulated duration of the run.
	Time time.Duration
}

// simulation is one run. It takes its parts through the phases: start, faults, healing, drain and final checks.
type simulation struct {
	*kernel
	checker  *checker
	cluster  *cluster
	workload *workload
	injector *injector

	recordedSince int64 // the moment at which history was known to be on, or 0
}

// Run runs one simulation to its end. A panic in the product or in the simulator is reported as a violation.
func Run(cfg Config) (r *Result) {
	if cfg.MaxSteps == 0 {
		cfg.MaxSteps = 300_000
		if cfg.Schedules {
			cfg.MaxSteps *= 5
		}
	}
	w := newSimulation(cfg)
	defer func() {
		if p := recover(); p != nil {
			w.fail("K14", "panic: %v", p)
			// kept out of the transcript, because its addresses vary
			w.violations[len(w.violations)-1] += "\n" + string(debug.Stack())
			r = w.result()
		}
	}()
	w.knobs = w.turnKnobs()
	w.turnStressKnobs()
	if cfg.Retain > 0 {
		w.knobs.limits.RetainBytes = cfg.Retain
		w.knobs.limits.LogFlushBytes = cfg.Retain
		w.knobs.limits.MaintainEvery = 50 * time.Millisecond
	}
	w.logf("seed %d, liveness %v, knobs %+v", cfg.Seed, cfg.Liveness, w.knobs)
	w.bootstrap()
	w.startHistory()
	w.startSchedules()
	w.startJobs()
	w.workload.startCustomers()
	w.workload.startRates()
	w.injector.planFaults()
	w.injector.planDrill()
	w.injector.planBallast()
	w.injector.planDoubleFaults()
	w.cluster.planWrongClocks()
	w.startStress()
	w.cluster.runUntil(w.knobs.length, nil)
	w.heal()
	w.workOn()
	w.finish()
	return w.finalChecks()
}

// finalChecks drains the queues and runs the checkers.
func (w *simulation) finalChecks() *Result {
	w.checker.cron.finish()
	w.drain()
	w.check()
	w.checkRecords()
	w.loseSite()
	w.checker.cron.check()
	w.close()
	w.checker.judge()
	w.logf("end: %d operations, %d faults, %d violations", w.ops, w.injector.faults, len(w.violations))
	return w.result()
}

// result returns the result of the run so far.
func (w *simulation) result() *Result {
	return &Result{
		Violations: w.violations, Sum: w.trace.sum, Coverage: w.coverage, Planned: w.knobs.faults, Faults: w.injector.faults,
		Clients: len(w.workload.jobs), Ops: w.ops, Steps: w.steps, Time: w.now,
	}
}

// close stops the background work of real disks, and adds their contents to the run's hash.
func (w *simulation) close() {
	for _, n := range w.cluster.nodes {
		n.disk.Kill()
		if n.disk.real != nil {
			n.disk.real.each(w.hash)
		}
	}
}

// bootstrap creates and starts the initial nodes, and waits until each has an epoch.
func (w *simulation) bootstrap() {
	count := w.cfg.Nodes
	if w.cfg.Five {
		count = w.initialSize()
	} else if count == 0 {
		count = 3
		if w.chance(5) {
			count = 1
		}
	}
	for range count {
		w.cluster.initialVoters = append(w.cluster.initialVoters, command.NodeID(w.cluster.newNode(count == 1).id))
	}
	w.cluster.configs = []configured{{0, state.Configuration{Voters: w.cluster.initialVoters}}}
	w.cluster.chooseWrongClocks()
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
func (w *simulation) startJobs() {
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
			w.workload.jobs = append(w.workload.jobs, w.workload.newQpidClient(fmt.Sprintf("j%d", i), any(), any(), size))
		}
	}
	maxClients := 100
	if w.cfg.Jobs > 0 {
		maxClients = w.cfg.Jobs - len(w.workload.jobs)
	}
	w.workload.startAdmins(maxClients)
	if w.cfg.Jobs > 0 {
		maxClients = w.cfg.Jobs - len(w.workload.jobs)
	}
	w.workload.startOptionalClients(maxClients, any)
	if w.cfg.Jobs > 0 {
		maxClients = w.cfg.Jobs - len(w.workload.jobs)
	}
	if w.cfg.Vendors {
		w.workload.startVendors(maxClients, any)
	}
}

// knobs are the settings that a seed chooses. Many seeds set a few of them far from their usual values.
type knobs struct {
	length                 time.Duration // the duration of the phase with faults
	clients, size          int
	think                  time.Duration
	clientDelay, nodeDelay [2]time.Duration
	disk, apply, restart   [2]time.Duration
	wakeup                 time.Duration // the longest delay before a process handles its input
	split                  int           // percent of writes that arrive in two pieces
	drift                  int           // the largest error of a monotonic clock, in parts per million
	faults                 int
	wild                   bool // the network between nodes drops, duplicates, reorders and corrupts frames
	drop, duplicate        int  // percent
	reorder, corrupt       int  // percent, per mille
	idle, txIdle           time.Duration
	limits                 replica.Limits
	flush                  int  // bytes of state changes that stay in memory
	real                   bool // disks use the real log and state instead of the fakes
	smallDisk              bool // disks are limited, and one is too small for a backlog
	members                bool // an operator changes the membership
	ordeal                 bool // the run has a recovery drill
	admins, churn          bool // administrators change queues of their own, and a queue that clients use
	polls, twins, numbers  bool // the run has a draining poller, two holding pollers, a numbered client
	hostile                bool
	topics                 bool // there is a topic, with publishers and subscribers
	traits                 bool // messages have priorities and colors, and some expire or are delayed
	ordered                bool // there is a queue with groups, or an exclusive one
	repeats                bool // there is a queue whose messages have duplicate IDs
	prepares               bool // there is a transaction manager
	features               bool // the run tests policies, pausing, wildcards, temporary queues and grants

	firstLevel uint32 // the feature level at which the cluster starts, or 0 for the highest
}

func (w *simulation) turnKnobs() knobs {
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
	buggify(25, func() { k.limits.MaintainEvery = w.between(20*ms, 300*ms); k.limits.LogFlushBytes = 4 << 10 })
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
		k.wild = true
		k.drop = w.rng.IntN(4)
		k.duplicate = w.rng.IntN(6)
		k.reorder = w.rng.IntN(6)
		k.corrupt = w.rng.IntN(4)
	})
	k.admins, k.churn = w.chance(30), w.chance(15)
	k.polls = w.chance(30)
	k.twins = w.chance(45)
	k.numbers = w.chance(40)
	k.hostile = w.chance(20)
	if k.ordeal = w.cfg.Nodes == 0 && w.cfg.Seed/4%8 == 2; k.ordeal {
		k.limits.MaintainEvery = w.between(20*ms, 100*ms)
	}
	if k.members = w.cfg.Nodes == 0 && (w.cfg.Seed/4%8 == 5 || w.cfg.Standby); k.members {
		w.turnMemberKnobs(&k)
	}
	w.turnTraitKnobs(&k)
	w.turnDiskKnobs(&k)
	return k
}

// wild reports whether the network between nodes is unreliable now.
func (w *kernel) wild() bool { return w.knobs.wild && !w.healed }
