package sim

import (
	"fmt"
	"slices"
	"time"
)

// In liveness mode, only a majority of the nodes and the links among them are healed. The other nodes keep their faults
// and get new ones, and all clients must finish their work regardless.

// workUnderFaults is how long clients still begin new work after the majority is healed.
const workUnderFaults = 2 * time.Second

// lasting are the faults of a node that no timer ends.
type lasting struct {
	frozen      bool          // the process is stopped
	full        bool          // the disk has no free space
	appendHangs bool          // writes to the log never return
	applyHangs  bool          // writes to the state never return
	slow        time.Duration // added to each write to the log
}

// chooseMinority picks the nodes that liveness mode does not heal: one of three, or two of five.
func (w *injector) chooseMinority() []*node {
	c := w.cluster
	if !w.cfg.Liveness || len(c.initialVoters) == 1 || c.singleVoter || c.lost != nil {
		return nil
	}
	first := c.lossy // it cannot be part of a healthy majority
	if first == nil {
		first = c.anyNode()
		if w.chance(50) {
			first = c.leader()
		}
	}
	if len(c.initialVoters) == 5 && c.operator == nil {
		return []*node{first, c.otherThan(first)}
	}
	return []*node{first}
}

// keepFaults makes the present faults of a node permanent, and adds some. Call it before healing.
func (w *injector) keepFaults(n *node) {
	c := w.cluster
	// An operator would wait for a faulty member, and a node that has lost data must not return.
	if c.operator != nil || n == c.lossy || !n.up || w.chance(15) {
		c.dead = append(c.dead, n)
		return
	}
	n.lasting = lasting{frozen: n.paused, full: n.disk.full, appendHangs: n.hung, slow: n.slow}
	switch w.rng.IntN(8) {
	case 0:
		n.lasting.frozen = true
	case 1:
		n.lasting.full = true
	case 2:
		n.lasting.appendHangs = true
	case 3:
		n.lasting.applyHangs = true
	case 4:
		n.lasting.slow = w.between(100*time.Millisecond, 1500*time.Millisecond)
	}
	cut := []int{0, 25, 50}[w.rng.IntN(3)]
	if n.lasting == (lasting{}) {
		cut = max(cut, 25)
	}
	n.eachLink(func(l *link, _ bool) {
		if l.blocked || w.chance(cut) {
			l.cutForGood()
		}
	})
	c.faulty = append(c.faulty, n)
}

// cutForGood blocks one direction between two nodes until endLastingFaults.
func (l *link) cutForGood() {
	l.w.count("lasting: link")
	l.w.logf("n%d cannot send to n%d from now on", l.from.id, l.to.id)
	l.block()
	l.lasting = true
}

// startLastingFaults applies what keepFaults has chosen, once everything else is healed.
func (w *injector) startLastingFaults() {
	for _, n := range w.cluster.dead {
		w.count("lasting: death")
		w.logf("n%d stays dead", n.id)
		n.crash(w.chance(50))
		n.incarnation++ // cancels a planned restart
	}
	for _, n := range w.cluster.faulty {
		w.logf("n%d stays faulty: %+v", n.id, n.lasting)
		f := n.lasting
		if f.frozen {
			w.count("lasting: frozen node")
			n.pause()
		}
		if f.full {
			w.count("lasting: full disk")
			n.disk.Fill()
		}
		if f.appendHangs || f.applyHangs || f.slow > 0 {
			w.count("lasting: slow or hanging disk")
		}
	}
}

// endLastingFaults heals the minority too, except for its dead nodes. It must then catch up and serve again.
func (w *injector) endLastingFaults() {
	if len(w.cluster.faulty) == 0 {
		return
	}
	w.logf("the minority is healed")
	for _, n := range w.cluster.faulty {
		n.lasting = lasting{}
		n.eachLink(func(l *link, _ bool) { l.lasting = false })
		w.reconnect(n)
		n.disk.Empty()
		n.resume()
	}
	w.cluster.faulty = nil
}

// workOn gives a cluster with lasting faults new work, so that the check does not depend on what happens to be open.
func (w *simulation) workOn() {
	if len(w.cluster.faulty) == 0 || w.fatal != "" {
		return
	}
	for _, n := range w.cluster.faulty {
		w.workload.firstNode = n.id
		w.workload.jobs = append(w.workload.jobs,
			w.workload.newProducer(fmt.Sprintf("late-p%d", n.id), "a", 10),
			w.workload.newQpidClient(fmt.Sprintf("late-j%d", n.id), "a", "b", 100))
	}
	w.workload.firstNode = 0
	w.cluster.runUntil(w.now+workUnderFaults, nil)
}

// slowDiskTime returns the extra time that clients get if a node keeps a slow disk. Such a node still serves, and a
// consumer there that settles one message at a time waits for up to two writes for each message.
func (w *simulation) slowDiskTime() (extra time.Duration) {
	for _, n := range w.cluster.faulty {
		extra = max(extra, 2*n.lasting.slow*time.Duration(len(w.checker.history.list)))
	}
	return extra
}

// staysDead reports whether liveness mode has killed a node permanently.
func (w *cluster) staysDead(n *node) bool { return slices.Contains(w.dead, n) }
