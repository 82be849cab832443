package sim

import "time"

// A recovery drill is a sequence of faults that random choice would seldom produce. A node with an unreadable
// disk recovers from a checkpoint that a leader confirms, while the third node cannot correct a wrong
// confirmation.

// drillTimeout is how long a drill waits for each of its conditions.
const drillTimeout = 5 * time.Second

// planDrill schedules a drill, if the knobs ask for one.
func (w *injector) planDrill() {
	if !w.knobs.ordeal || len(w.cluster.nodes) != 3 || w.knobs.real {
		return
	}
	play := w.oldLeader
	if w.chance(50) {
		play = w.wreckTwice
	}
	w.after(w.between(0, w.knobs.length/2), func() {
		if !w.healed {
			play()
		}
	})
}

// drillNodes returns the leader and the two followers. ok is false unless all three are healthy and a follower
// may lose its data.
func (w *injector) drillNodes() (leader, a, b *node, ok bool) {
	leader = w.cluster.leader()
	a, b = w.cluster.nodes[leader.id%3], w.cluster.nodes[(leader.id+1)%3]
	for _, n := range w.cluster.nodes {
		if !n.up || n.paused || n.diskFailing || n.hung || n.dies > 0 || n.flaps > 0 {
			return nil, nil, nil, false
		}
	}
	return leader, a, b, leader.leads && w.cluster.mayLoseData(a)
}

// await calls f as soon as holds returns true. It gives up after drillTimeout, or when the faults end.
func (w *injector) await(holds func() bool, f func()) {
	until := w.now + drillTimeout
	var look func()
	look = func() {
		switch {
		case w.healed || w.now > until:
		case holds():
			f()
		default:
			w.after(5*time.Millisecond, look)
		}
	}
	look()
}

// oldLeader freezes and isolates the leader until the other two nodes have elected a new one and committed more
// entries. Then the follower among them loses its disk, and the old leader resumes, connected only to that
// node. The old leader's checkpoint is stale. It must not confirm it, because only the recovering node can hear
// it (C14).
func (w *injector) oldLeader() {
	old, a, b, ok := w.drillNodes()
	if !ok {
		return
	}
	w.count("ordeal: an old leader")
	w.logf("n%d, which leads, stands still and is cut off", old.id)
	old.eachLink(func(l *link, _ bool) { l.block() })
	w.after(2*drillTimeout, func() { w.reconnect(old) })
	w.cluster.pauseNode(old, 2*drillTimeout)
	at := len(w.cluster.committed)
	w.await(func() bool { return (a.up && a.leads || b.up && b.leads) && len(w.cluster.committed) > at+3 }, func() {
		recovering := a
		if a.leads {
			recovering = b
		}
		if !recovering.up || !w.cluster.mayLoseData(recovering) {
			return
		}
		w.wreck(recovering)
		w.await(func() bool { return recovering.recovering }, func() {
			w.count("ordeal: an old leader is asked")
			w.logf("n%d goes on, and hears n%d alone", old.id, recovering.id)
			w.cluster.link(old, recovering).unblock()
			w.cluster.link(recovering, old).unblock()
			old.resume()
		})
	})
}

// wreckTwice makes a node lose its disk, recover, and lose it again, while the third node's disk hangs. Entries
// that were committed in between are then only on the leader's disk, and the first checkpoint lacks them (C14).
func (w *injector) wreckTwice() {
	leader, a, b, ok := w.drillNodes()
	if !ok {
		return
	}
	w.count("ordeal: wrecked twice")
	w.hangDisk(b, 2*drillTimeout)
	w.wreck(a)
	at := 0
	w.await(func() bool { return a.up && a.epoch != 0 }, func() {
		at = len(w.cluster.committed)
		w.await(func() bool { return len(w.cluster.committed) > at+5 && leader.leads }, func() {
			if a.up && w.cluster.mayLoseData(a) {
				w.count("ordeal: wrecked again")
				w.wreck(a)
			}
		})
	})
}
