package sim

import (
	"math/rand/v2"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A part of the world uses only parts above it in this file, and none holds the world itself. Nodes, sockets and
// clients hold the part that they belong to. Whichever part that is, the code calls it w.

// kernel is what all parts of a world share: its settings, random numbers, clock, event queue, transcript and
// findings. It is the only part that the others embed.
type kernel struct {
	cfg        Config
	rng        *rand.Rand
	knobs      knobs
	trace      trace
	now        time.Duration
	seq        uint64
	queue      events
	steps      int
	calm       bool // no further fault
	winding    bool // clients begin nothing new
	ops        int
	moments    int64 // stamps given out
	coverage   map[string]int
	violations []string
	fatal      string
}

// checker records what clients sent and were told, and checks it against the guarantees.
type checker struct {
	*kernel

	queues        map[string]*Object
	mortal        map[string]bool // queues that are deleted and purged under their clients
	ruled         []ruledQueue    // queues with a policy that the checkers must know
	history       history
	logTime       time.Duration // see watchTime
	subscriptions []*subscription
}

// cluster holds the nodes, the network and the operator who changes the members. It checks the nodes' logs, disks and
// digests.
type cluster struct {
	*kernel
	checker *checker

	nodes   []*node
	links   [][]*link
	cutOff  map[int]bool // nodes that no client reaches
	sockets int
	open    []*socket
	// operator changes the members; nil: they stay.
	operator *operator
	// how long the next node with a hand-out stands still; 0: it does not
	stands time.Duration
	// a scenario's hands: it keeps the frame, and may carry it later
	sent      func(l *link, stream int, frame []byte) (kept bool)
	handed    func(n *node, e []command.Effect) // and its eyes
	entries   [][]stored                        // all that was ever stored at an index, by any node
	committed []stored                          // what was applied, of 1 and on
	// what was applied somewhere when the followers began to rest
	settled     uint64
	founders    []command.NodeID
	renewals    uint16       // forced recoveries so far: only a scenario makes one
	configs     []configured // that were committed, the founders' first
	lonely      bool         // there are configurations of one voter
	timeSet     bool         // an operator was told that civil time is set
	clocksRight bool         // when that was asked for, and since
	setting     bool         // civil time, and there is no answer yet
	doomed      *node        // the one whose disk may lose for good what it called durable
	lost        *node        // the one that never comes back, and is a member
	dead        []*node      // in liveness mode: those that never come back
	faulty      []*node      // in liveness mode: those that run with lasting faults
	leaders     map[uint64]int
	digests     map[uint64]uint64
}

// workload creates and holds the clients.
type workload struct {
	*kernel
	checker *checker
	cluster *cluster

	agents      []*agent
	jobs        []job
	asker       *asker
	manager     *manager // nil: nothing is prepared
	home        int      // where clients begin; 0: anywhere
	private     []string // queues of one client each
	replyQueues []string // temporary queues that must be gone at the end
}

// injector plans and injects the faults.
type injector struct {
	*kernel
	cluster  *cluster
	workload *workload

	faults int
}

// newWorld is a world before anything is in it.
func newWorld(cfg Config) *world {
	k := &kernel{
		cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0x6f6e63656d71)), trace: trace{out: cfg.Trace},
		coverage: map[string]int{},
	}
	w := &world{kernel: k}
	w.checker = &checker{kernel: k, queues: map[string]*Object{}, mortal: map[string]bool{}}
	w.checker.history = history{w: w.checker, messages: map[string]*message{}}
	w.cluster = &cluster{
		kernel: k, checker: w.checker, cutOff: map[int]bool{}, leaders: map[uint64]int{}, digests: map[uint64]uint64{},
	}
	w.workload = &workload{kernel: k, checker: w.checker, cluster: w.cluster}
	w.injector = &injector{kernel: k, cluster: w.cluster, workload: w.workload}
	return w
}
