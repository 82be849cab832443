package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// initialSize returns the number of nodes that a run with five voters starts with. With an operator, three may
// grow to five.
func (w *simulation) initialSize() int {
	if w.knobs.members && w.chance(50) {
		return 3
	}
	return 5
}

// planFive plans changes of membership that pass through five voters.
func (o *operator) planFive() {
	w := o.w
	if len(w.nodes) == 3 {
		o.join(nil)
		o.join(nil)
		o.shrinkToThree()
		return
	}
	switch w.rng.IntN(4) {
	case 0:
		o.shrinkToThree()
		o.join(nil)
		o.join(nil)
	case 1:
		o.replace(true)
		o.replace(false)
	case 2:
		o.lose()
		o.replace(true)
	case 3:
		o.shrink()
		for range 4 {
			o.join(nil)
		}
	}
}

// shrinkToThree plans that two of five members leave: together, or one by one, which makes a voter a learner.
func (o *operator) shrinkToThree() {
	w := o.w
	if w.chance(50) {
		for range 2 {
			o.steps = append(o.steps, func() { o.remove(o.pick(w.chance(50))) })
		}
		return
	}
	o.steps = append(o.steps, func() {
		going := []command.NodeID{o.pick(w.chance(50)), o.pick(false)}
		slices.Sort(going)
		o.remove(slices.Compact(going)...)
	})
}

// planDoubleFaults adds faults that hit two nodes at the same moment, often including the leader.
func (w *injector) planDoubleFaults() {
	if !w.cfg.Five {
		return
	}
	for range 2 {
		w.after(w.between(0, w.knobs.length), func() {
			if w.healed {
				return
			}
			a := w.cluster.anyNode()
			if w.chance(60) {
				a = w.cluster.leader()
			}
			if b := w.cluster.otherThan(a); w.chance(50) {
				w.crashBoth(a, b)
			} else {
				w.splitOff(a, b, w.between(500*time.Millisecond, 5*time.Second))
			}
		})
	}
}

// otherThan returns a random node other than n.
func (w *cluster) otherThan(n *node) *node {
	return w.nodes[(n.id+w.rng.IntN(len(w.nodes)-1))%len(w.nodes)]
}

func (w *injector) crashBoth(a, b *node) {
	w.count("two nodes die at once")
	for _, n := range []*node{a, b} {
		if n.up {
			n.crash(w.chance(50))
			n.restartLater()
		}
	}
}

// splitOff cuts two nodes off from the rest. They still reach each other and their clients, and must decide nothing.
func (w *injector) splitOff(a, b *node, lasts time.Duration) {
	w.count("two nodes split off")
	w.logf("n%d and n%d are split off for %v", a.id, b.id, lasts)
	for _, n := range []*node{a, b} {
		n.eachLink(func(l *link, _ bool) {
			if within := (l.from == a || l.from == b) && (l.to == a || l.to == b); !within {
				l.block()
			}
		})
		w.after(lasts, func() { w.reconnect(n) })
	}
}
