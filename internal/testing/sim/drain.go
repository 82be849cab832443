package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Time limits for the phases after the faults have ended (K10). They allow for a dead client, whose messages
// return only after its idle time-out and a grace period of 60 s.
const (
	finishBound = 90 * time.Second
	drainBound  = 240 * time.Second
	askBound    = 30 * time.Second
)

// heal ends all faults, except those of a minority in liveness mode.
func (w *simulation) heal() {
	w.logf("healed")
	w.healed = true
	for _, n := range w.injector.chooseMinority() {
		w.injector.keepFaults(n)
	}
	for _, n := range w.cluster.nodes {
		n.dies = 0
		n.writes = 0
		n.flaps = 0
		n.slow = 0
		n.onEffect = nil
		w.injector.reconnect(n)
		n.resume()
		n.undrain()
		n.disk.Heal()
		n.diskFailing = false
		n.hung = false
		n.powerless = false
	}
	for _, s := range w.cluster.liveSockets() {
		s.up.release()
		s.down.release()
	}
	w.injector.startLastingFaults()
	for _, n := range w.cluster.nodes {
		if !w.cluster.staysDead(n) {
			n.start()
		}
	}
}

// finish waits for the clients to complete their work, and checks that every node serves.
func (w *simulation) finish() {
	if w.fatal != "" {
		return
	}
	w.windingDown = true
	w.rightTime()
	for _, a := range w.workload.agents {
		w.after(0, a.pump)
	}
	bound := finishBound + w.slowDiskTime()
	w.cluster.runUntil(w.now+bound, func() bool {
		for _, j := range w.workload.jobs {
			if !j.over() {
				return false
			}
		}
		return (w.workload.resolver == nil || w.workload.resolver.open == 0) &&
			(w.cluster.operator == nil || w.cluster.operator.over()) && !w.cluster.setting
	})
	if w.cluster.operator != nil && !w.cluster.operator.over() {
		w.fail("K10", "the operator has no answer %v after everything was healed", bound)
	}
	for _, j := range w.workload.jobs {
		if !j.over() {
			w.fail("K10", "%s and is not done %v after everything was healed", j.about(), bound)
		}
	}
	if w.workload.manager != nil {
		w.workload.manager.finish()
	}
	w.cluster.settleMembers()
	w.rest()
	w.playOutage()
	w.watchFaultyCluster()
	w.injector.endLastingFaults()
	w.playFullNode()
	w.awaitRedundancy()
	w.probe()
	for _, j := range w.workload.jobs {
		if g, ok := j.(interface{ leave() }); ok {
			g.leave()
		}
	}
	w.resolve()
}

// resolve queries every transaction whose client did not learn its outcome. It asks twice, and the answers must
// agree.
func (w *simulation) resolve() {
	for _, t := range w.checker.history.txs {
		if !t.asked {
			t.decide(w.checker, undone, "its client, which never asked for the commit")
		}
	}
	var open []*txn
	for _, t := range w.checker.history.txs {
		if t.named && t.decided == pending {
			open = append(open, t)
		}
	}
	if len(open) == 0 {
		return
	}
	for _, t := range open {
		w.workload.resolveSoon(t)
		w.workload.resolveSoon(t)
	}
	w.cluster.runUntil(w.now+askBound, func() bool { return w.workload.resolver.open == 0 && w.checker.decided(open) })
	for _, t := range open {
		if t.decided == pending {
			w.fail("K10", "%s: its outcome can't be learned", t.name)
		}
	}
}

func (w *checker) decided(txs []*txn) bool {
	for _, t := range txs {
		if t.decided == pending {
			return false
		}
	}
	return true
}

// drainer is the client that consumes all remaining messages.
type drainer struct {
	*goClient
	queues map[string]bool
	last   map[string]int
	open   int
}

// drainOrder tracks the order of deliveries from a queue that has none in flight. They must come by priority,
// and each producer's messages in the order of sending (K4).
type drainOrder struct {
	last     map[string]int
	priority uint8
	began    time.Duration // the log's time when the drain began
}

// drain empties all queues, including dead-letter queues.
func (w *simulation) drain() {
	if w.fatal != "" {
		return
	}
	d := &drainer{queues: map[string]bool{}, last: map[string]int{}}
	d.goClient = w.workload.newGoClient("drain", false, func() {
		for _, q := range slices.Concat([]string{"a", "b", "c"}, w.workload.private, sortedKeys(w.checker.churned)) {
			d.attach(q)
		}
	})
	w.workload.drainTopics(d)
	look := time.Duration(0)
	w.cluster.runUntil(w.now+drainBound, func() bool {
		if w.now < look || d.s.ID() == (client.SessionID{}) {
			return false
		}
		look = w.now + 50*time.Millisecond
		return d.open == 0 && d.empty()
	})
	if w.fatal == "" && !d.empty() {
		w.fail("K10", "%v after everything was healed the queues are not empty: %s", drainBound, d.depths())
	}
	w.cluster.settled = uint64(len(w.cluster.committed))
	w.cluster.runUntil(w.now+3*time.Second, w.cluster.allCaughtUp) // let the followers catch up
	w.awaitRedundancy()
	if w.workload.resolver != nil {
		w.workload.resolver.k.c.Close(w.workload.resolver.a.clock())
	}
}

// allCaughtUp reports whether every running node has applied all committed entries, and no node is recovering
// or has undetected data loss.
func (w *cluster) allCaughtUp() bool {
	for _, n := range w.nodes {
		if n.recovering || n.up && (n.lostData || n.step.Status().Applied != uint64(len(w.committed))) {
			return false
		}
	}
	return true
}

func (d *drainer) attach(queue string) {
	if d.queues[queue] {
		return
	}
	d.queues[queue] = true
	rest := true // with nothing in flight, even redelivered messages must come in order
	for _, q := range d.w.cluster.machine().Queues() {
		rest = rest && (q.Name != queue || q.InFlight == 0)
	}
	r := d.s.NewReceiver(queue, "", 100)
	from := &drainOrder{last: map[string]int{}, priority: 255, began: d.w.checker.logTime}
	take := func() { d.take(r, queue, from, rest) }
	d.k.available[r] = take
	take()
	d.a.pump()
}

func (d *drainer) take(r *client.Receiver, queue string, from *drainOrder, rest bool) {
	for x := r.Take(); x != nil; x = r.Take() {
		m := d.w.checker.delivered("drain", queue, x.Payload)
		if m == nil {
			continue
		}
		switch {
		case queue == m.queue && rest:
			d.w.checker.ordered(from, m)
		case queue == m.queue:
			d.w.checker.inOrder(from.last, m, x.Attempt(), "drain")
		}
		d.open++
		s := x.Settle(&amqp.Accepted{})
		d.k.then(&s.Op, func() {
			d.open--
			if s.Err() != nil {
				d.w.fail("K10", "drain can't settle %s: %v", m.id, s.Err())
				return
			}
			m.drained++
			m.dead = queue != m.queue
		})
	}
}

// ordered checks a drained message against the ones that the queue delivered before it.
func (w *checker) ordered(from *drainOrder, m *message) {
	if m.hasExpired(from.began) {
		w.fail("K2", "%s: its time was over, and it is handed out", m.about())
	}
	if m.delay > 0 { // it may have become due during the drain
		return
	}
	if m.priority > from.priority {
		w.fail("K4", "at rest %s comes behind a message of priority %d, and has %d", m.about(), from.priority, m.priority)
	}
	from.priority = m.priority
	key, ok := m.byProducer()
	if !ok {
		return
	}
	w.count("order of a queue at rest")
	if m.n <= from.last[key] {
		w.fail("K4", "at rest %s has %s's number %d behind number %d", m.queue, key, m.n, from.last[key])
	}
	from.last[key] = m.n
}

// machine returns the state machine of the running node that has applied the most entries.
func (w *cluster) machine() *state.Machine {
	var best *state.Machine
	at := uint64(0)
	for _, n := range w.nodes {
		if n.up {
			if st := n.step.Status(); best == nil || st.Applied > at {
				best, at = n.step.Machine(), st.Applied
			}
		}
	}
	return best
}

// empty reports whether all queues are empty. It also attaches to any new dead-letter queue.
func (d *drainer) empty() bool {
	empty := true
	for _, q := range d.w.cluster.machine().Queues() {
		if len(q.Name) > 4 && q.Name[:4] == state.DeadLetterPrefix && d.queues[q.Name[4:]] && !d.queues[q.Name] && q.Depth > 0 {
			d.attach(q.Name)
		}
		if q.Depth > 0 && (d.queues[q.Name] || q.Topic) || slices.Contains(d.w.replyQueues, q.Name) {
			empty = false
		}
	}
	return empty
}

func (d *drainer) depths() (s string) {
	for _, q := range d.w.cluster.machine().Queues() {
		s += fmt.Sprintf("%s has %d, %d of them in flight; ", q.Name, q.Depth, q.InFlight)
	}
	return s
}
