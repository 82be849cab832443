package sim

import (
	"math/rand/v2"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Each part of a simulation uses only the parts above it in this file, and none refers to the simulation
// itself. Nodes, sockets and clients refer to the part that they belong to. The code calls that part w,
// whichever it is.

// kernel is what all parts of a simulation share: its settings, random numbers, clock, event queue, transcript
// and findings. It is the only part that the others embed.
type kernel struct {
	cfg         Config
	rng         *rand.Rand
	knobs       knobs
	trace       trace
	now         time.Duration
	seq         uint64
	queue       events
	steps       int
	healed      bool // no further faults are injected
	windingDown bool // clients start no new work
	ops         int
	moments     int64 // the last result of nextMoment
	coverage    map[string]int
	violations  []string
	fatal       string
}

// checker records what clients sent and were told, and checks it against the guarantees.
type checker struct {
	*kernel

	queues        map[string]*Object
	churned       map[string]bool // queues that are deleted and purged while clients use them
	ruled         []ruledQueue    // queues with a policy that the checkers must know
	outlasts      string          // the queue whose messages fail only for a while, or empty
	history       history
	logTime       time.Duration // see watchTime
	logOrigin     int64         // the steady time from which logTime counts, in ms
	subscriptions []*subscription
	cron          *cronRun // nil without schedules
}

// cluster holds the nodes, the network and the operator who changes the members. It checks the nodes' logs, disks and
// digests.
type cluster struct {
	*kernel
	checker *checker

	nodes   []*node
	links   [][]*link
	cutOff  map[int]bool // nodes that no client can reach
	sockets int
	open    []*socket
	// operator changes the membership. It is nil if the membership is fixed.
	operator *operator
	// how long to freeze the next node that applies a delivery, or 0
	freezeFor time.Duration
	// sent lets a scenario intercept frames between nodes. If it returns true, the frame is not delivered.
	sent      func(l *link, stream int, frame []byte) (kept bool)
	handed    func(n *node, e []command.Effect) // lets a scenario observe effects
	stepped   func(n *node)                     // if set, it is called after each apply step
	entries   [][]stored                        // every entry that any node has stored, by index
	committed []stored                          // the applied entries, from index 1
	// the number of committed entries when the final drain ended
	settled       uint64
	initialVoters []command.NodeID
	timeline      uint16       // the number of forced recoveries, which only a scenario performs
	configs       []configured // the committed configurations, starting with the initial one
	singleVoter   bool         // some configuration in this run has only one voter
	clocks        *wrongClocks // nil unless a minority of the clocks is wrong by days
	timeSet       bool         // a SetTime command was confirmed
	clocksRight   bool         // all wall clocks have been right since that command was submitted
	setting       bool         // a SetTime command has no answer yet
	lossy         *node        // the one node whose disk may permanently lose durable data
	lost          *node        // a member that never returns
	small         *node        // the node whose disk is too small for the ballast, or nil
	dead          []*node      // in liveness mode, the nodes that never return
	faulty        []*node      // in liveness mode, the nodes that run with lasting faults
	leaders       map[uint64]int
	digests       map[uint64]uint64

	number byte // tells apart the IDs of the clusters that share a kernel
}

// workload creates and holds the clients.
type workload struct {
	*kernel
	checker *checker
	cluster *cluster

	agents      []*agent
	jobs        []job
	resolver    *resolver
	manager     *manager // nil unless the run prepares transactions
	firstNode   int      // the node that new clients connect to first, or 0 for a random one
	private     []string // further queues, each used by only one kind of client
	replyQueues []string // temporary queues that must be gone at the end
}

// injector plans and injects the faults.
type injector struct {
	*kernel
	cluster  *cluster
	workload *workload

	faults int
}

// newSimulation returns a simulation without nodes or clients.
func newSimulation(cfg Config) *simulation {
	k := &kernel{
		cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0x6f6e63656d71)), trace: trace{out: cfg.Trace},
		coverage: map[string]int{},
	}
	w := &simulation{kernel: k}
	w.addParts()
	return w
}

// addParts creates the parts above the kernel. Two clusters that a bridge connects share one kernel.
func (w *simulation) addParts() {
	k := w.kernel
	w.checker = &checker{kernel: k, queues: map[string]*Object{}, churned: map[string]bool{}}
	w.checker.history = history{w: w.checker, messages: map[string]*message{}}
	w.cluster = &cluster{
		kernel: k, checker: w.checker, cutOff: map[int]bool{}, leaders: map[uint64]int{}, digests: map[uint64]uint64{},
	}
	w.workload = &workload{kernel: k, checker: w.checker, cluster: w.cluster}
	w.injector = &injector{kernel: k, cluster: w.cluster, workload: w.workload}
}
