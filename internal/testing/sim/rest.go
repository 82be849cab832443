package sim

import (
	"fmt"
	"time"
)

// restBound is how long deliveries may stay assigned to dead clients after all work has finished. It covers
// their grace period.
const restBound = 120 * time.Second

// deliveryHolder is a client that can count its unsettled deliveries from a queue.
type deliveryHolder interface {
	holds(queue string) uint64
}

// rest checks that every delivery in flight is with a living client (K10). A delivery that no client has, and
// that no other client can get, is effectively lost although the queue counts it.
func (w *simulation) rest() {
	if w.fatal != "" || len(w.workload.jobs) == 0 { // a scenario checks its clients' deliveries itself
		return
	}
	var stuck string
	look := time.Duration(0)
	w.cluster.runUntil(w.now+restBound, func() bool {
		if w.now < look {
			return false
		}
		look = w.now + 50*time.Millisecond
		stuck = w.stranded()
		return stuck == ""
	})
	if stuck != "" && w.fatal == "" {
		w.fail("K10", "%v after the healing, %s", restBound, stuck)
	}
}

// stranded describes deliveries that the state has assigned but no living client holds. It is empty if there are none.
func (w *simulation) stranded() string {
	for _, q := range w.cluster.machine().Queues() {
		if q.Name != "a" && q.Name != "b" && q.Name != "c" {
			continue
		}
		var held uint64
		for _, j := range w.workload.jobs {
			if k, ok := j.(deliveryHolder); ok {
				held += k.holds(q.Name)
			}
		}
		if q.InFlight != held {
			return fmt.Sprintf("%d messages of %s are assigned, and living clients hold %d", q.InFlight, q.Name, held)
		}
	}
	return ""
}

// probeBound is how soon every node must serve a new client after the faults have ended.
const probeBound = 20 * time.Second

// probe opens a session on every running node, because each node must serve, not only the cluster as a whole
// (K10). It skips a node that has lost acknowledged data, which must stop as soon as it detects that. It also
// skips a node that leaves the cluster, even during the probe.
func (w *simulation) probe() {
	if w.fatal != "" || len(w.workload.jobs) == 0 {
		return
	}
	w.cluster.recovered()
	probes := map[*node]*goClient{}
	for _, n := range w.cluster.nodes {
		if n.up && !n.lostData {
			a, k := w.workload.newGoMachineAt(fmt.Sprintf("probe%d", n.id), []string{address(n.id)})
			probes[n] = w.workload.openSession(a, k, false, func() {})
		}
	}
	missing := func() (n *node) {
		for _, n := range w.cluster.nodes {
			if g := probes[n]; g != nil && (!g.s.Opening.Done() || g.s.Opening.Err() != nil) && !w.cluster.leaves(n) {
				return n
			}
		}
		return nil
	}
	w.cluster.runUntil(w.now+probeBound, func() bool { return missing() == nil })
	if n := missing(); n != nil {
		w.fail("K10", "%s gets no session from its node, %v after everything was healed", probes[n].a.name, probeBound)
	}
	for _, n := range w.cluster.nodes {
		if g := probes[n]; g != nil {
			g.leave()
		}
	}
}
