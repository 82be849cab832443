package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// In an outage, every handler of a queue fails, and the cluster runs out of memory. When the handlers work again, they
// must drain the queue although each of them sends a result (C19). Liveness mode plays one under its lasting faults.

// The queues of an outage.
const (
	outageIn  = "outage-in"
	outageOut = "outage-out"
)

// outage is the state of one outage.
type outage struct {
	w       *simulation
	clients []*mover
	size    int // of the backlog
	failed  int // deliveries so far
	over    bool
}

// hasOutage leaves out changes of members and recovery drills, after which no node may be safe to restart.
func (w *simulation) hasOutage() bool { return w.cfg.Liveness && !w.knobs.members && !w.knobs.ordeal }

// playOutage builds a backlog, fails it, cuts the memory budget, and waits until workers have drained it.
func (w *simulation) playOutage() {
	if !w.hasOutage() || w.fatal != "" || len(w.violations) > 0 {
		return
	}
	at := slices.IndexFunc(w.cluster.nodes, func(n *node) bool {
		cut := false // any node may lead, and must hear of the budget
		n.eachLink(func(l *link, _ bool) { cut = cut || l.lasting })
		return n.up && !cut && n != w.cluster.lossy && !slices.Contains(w.cluster.faulty, n)
	})
	if at < 0 {
		return
	}
	o := &outage{w: w, size: 30 + w.rng.IntN(100)}
	w.workload.private = append(w.workload.private, outageIn, outageOut)
	o.failBacklog()

	used := int64(w.cluster.machine().CapacityInfo().Used)
	o.restartWithBudget(w.cluster.nodes[at], used*int64(50+w.rng.IntN(60))/100)
	if w.cluster.machine().CapacityInfo().Memory == command.CapacityFull {
		w.count("outage at the memory limit")
	}
	o.over = true
	o.start("outage-reader", outageOut, nil, o.work)
	o.await("the workers have not drained the backlog", func() bool { return o.depth(outageIn)+o.depth(outageOut) == 0 })
	o.stop()
	o.restartWithBudget(w.cluster.nodes[at], 0)
}

func (o *outage) failBacklog() {
	delay := command.PolicyValue{Setting: command.RedeliveryDelay, Number: uint64(500 + o.w.rng.IntN(3000))}
	o.w.workload.order(&command.PolicyPut{Pattern: outageIn, Values: []command.PolicyValue{delay}}, func() {
		o.start("outage-sender", "", []string{outageIn}, o.fill)
		o.start("outage-worker", outageIn, []string{outageOut}, o.work)
	})
	o.await("the backlog has not failed", func() bool { return o.failed >= o.size })
}

// start starts a client that calls step whenever it has no transaction.
func (o *outage) start(name, from string, to []string, step func(*mover)) {
	x := o.w.workload.newMover(name, from, to, 0)
	x.pace = 100 * time.Millisecond
	x.script = step
	o.clients = append(o.clients, x)
}

// stop lets the clients finish their transactions, and closes them.
func (o *outage) stop() {
	for _, x := range o.clients {
		x.script = nil
	}
	for _, x := range o.clients {
		o.await(x.about()+" and is not done", x.over)
		x.leave()
	}
}

func (o *outage) fill(x *mover) {
	if o.failed >= o.size || o.depth(outageIn) > 0 {
		return
	}
	x.begin()
	if x.tx == nil {
		return
	}
	for range o.size {
		x.send(0)
	}
	x.end(true)
}

// work handles the messages that have arrived. During the outage, it fails as many as the backlog has.
func (o *outage) work(x *mover) {
	if x.r.Held() == 0 {
		x.r.Take() // like a waiting application, which makes the client drop lost deliveries and ask for more
		return
	}
	if !o.over && o.failed >= o.size {
		return
	}
	x.begin()
	if x.tx == nil {
		return
	}
	for x.receive() {
		if !o.over {
			o.failed++
		} else if len(x.snds) > 0 {
			x.send(0)
		}
	}
	x.end(o.over)
}

// restartWithBudget restarts a node with that many bytes for its state, or with no limit for 0.
func (o *outage) restartWithBudget(n *node, budget int64) {
	o.w.logf("n%d restarts with a memory budget of %d", n.id, budget)
	n.limits.StateBytes = budget
	n.crash(false)
	n.start()
	o.await("the new memory budget does not apply", func() bool {
		m := o.w.cluster.machine()
		return m != nil && n.epoch != 0 && m.CapacityInfo().Budget == uint64(budget)
	})
}

func (o *outage) depth(queue string) uint64 {
	q, _ := o.w.cluster.machine().Queue(queue)
	return q.Depth
}

func (o *outage) await(otherwise string, done func() bool) {
	w := o.w
	bound := drainBound + 4*w.slowDiskTime()
	w.cluster.runUntil(w.now+bound, done)
	if w.fatal == "" && !done() {
		w.fail("K10", "in the outage, after %v, %s", bound, otherwise)
	}
}
