package sim

import "time"

// planFaults schedules the run's random faults. They are numbered, so that the shrinker can skip single ones.
func (w *injector) planFaults() {
	for i := range w.knobs.faults {
		at := w.between(0, w.knobs.length)
		run := w.randomFault()
		if w.cfg.Skip[i] {
			continue
		}
		w.faults++
		w.after(at-w.now, func() {
			if !w.healed {
				run()
			}
		})
	}
}

func (w *cluster) anyNode() *node { return w.nodes[w.rng.IntN(len(w.nodes))] }

// leader returns a node that believes it is the leader, or a random node if there is none.
func (w *cluster) leader() *node {
	for _, n := range w.nodes {
		if n.up && n.leads {
			return n
		}
	}
	return w.anyNode()
}

// randomFault returns a function that injects a random fault.
func (w *injector) randomFault() func() {
	n := w.cluster.anyNode()
	lasts := w.between(50*time.Millisecond, 4*time.Second)
	steps := 1 + w.rng.IntN(40)
	target := func() *node {
		if steps%2 == 0 {
			return w.cluster.leader()
		}
		if w.cluster.operator != nil { // include nodes that have joined since
			return w.cluster.nodes[(n.id+steps)%len(w.cluster.nodes)]
		}
		return n
	}
	if w.knobs.real && w.rng.IntN(2) == 0 {
		return func() { w.diskFault(target(), lasts, steps) }
	}
	switch w.rng.IntN(27) {
	case 0, 1, 2, 3:
		return func() {
			if t := target(); t.up {
				t.dies = steps
			}
		}
	case 4:
		return func() { w.everyoneDies(steps) }
	case 5, 6:
		return func() { w.partition(target(), lasts, steps) }
	case 7:
		return func() { w.cluster.pauseNode(target(), lasts) }
	case 8:
		return func() { w.shiftClock(target(), steps) }
	case 9, 10:
		return func() { w.cutClients(steps) }
	case 11:
		return func() { w.jamClient(lasts, steps) }
	case 17, 18, 19:
		return func() { w.loseAnswer(target(), steps) }
	case 16, 24, 25:
		return func() { w.sendAway(steps) }
	case 12:
		return func() { w.killClient(steps%4 == 0, steps) }
	case 13:
		return func() { w.slowDisk(target(), lasts) }
	case 20, 21:
		return func() { w.crashAfterReply(target(), steps) }
	case 22:
		return func() { w.flap(n, steps) }
	case 23, 26:
		return func() { w.freezeOnDelivery(steps) }
	case 14:
		return func() { w.forceElection(target(), steps) }
	default:
		return func() { w.diskFault(target(), lasts, steps) }
	}
}

// loseAnswer lets a node apply a client's command, and then crashes the node or breaks its sockets before the
// client gets the reply [2.1].
func (w *injector) loseAnswer(n *node, steps int) {
	if !n.up {
		return
	}
	n.onEffect = func() {
		w.count("answer lost")
		w.logf("n%d has answers that nobody gets", n.id)
		if steps%3 > 0 {
			n.crash(steps%9 == 1)
			n.restartLater()
			return
		}
		for _, c := range append([]*conn(nil), n.order...) {
			c.s.cut() // the node's further writes are lost
		}
	}
}

// everyoneDies crashes all nodes within a few steps of each other.
func (w *injector) everyoneDies(steps int) {
	w.count("all nodes die")
	for _, n := range w.cluster.nodes {
		if n.up {
			n.dies = steps + w.rng.IntN(5)
		}
	}
}

// partition cuts a node off from its peers, in one direction or both, and sometimes from its clients too.
func (w *injector) partition(n *node, lasts time.Duration, kind int) {
	w.logf("n%d is cut off, kind %d, for %v", n.id, kind%6, lasts)
	w.count("partition")
	n.eachLink(func(l *link, outgoing bool) {
		if kind%3 == 0 || outgoing == (kind%3 == 1) {
			l.block()
		}
	})
	if kind%6 < 3 {
		w.cluster.cutOff[n.id] = true
	}
	w.after(lasts, func() { w.reconnect(n) })
}

func (w *injector) reconnect(n *node) {
	n.eachLink(func(l *link, _ bool) { l.unblock() })
	delete(w.cluster.cutOff, n.id)
}

func (w *cluster) pauseNode(n *node, lasts time.Duration) {
	n.pause()
	incarnation := n.incarnation
	w.after(lasts, func() {
		if n.incarnation == incarnation {
			n.resume()
		}
	})
}

// shiftClock sets a wall clock forward or back.
func (w *injector) shiftClock(n *node, steps int) {
	if c := w.cluster.clocks; c != nil {
		c.jump()
		return
	}
	w.count("clock jump")
	w.cluster.clocksRight = false
	n.wallOffset = time.Duration(steps-20) * 15 * time.Minute // much less than the retention of outcomes
	w.logf("n%d's wall clock is off by %v", n.id, n.wallOffset)
}

// liveSockets returns the client sockets that are open in at least one direction.
func (w *cluster) liveSockets() []*socket {
	list := w.open[:0]
	for _, s := range w.open {
		if !s.dead() {
			list = append(list, s)
		}
	}
	w.open = list
	return list
}

// cutClients breaks one client socket, or all of those to one node.
func (w *injector) cutClients(steps int) {
	open := append([]*socket(nil), w.cluster.liveSockets()...)
	if len(open) == 0 {
		return
	}
	s := open[steps%len(open)]
	for _, other := range open {
		if other == s || steps%5 == 0 && other.node == s.node {
			w.count("socket cut")
			w.logf("%s is cut", other.name)
			other.cut()
		}
	}
}

// jamClient blocks one direction of a client socket. The buffered bytes arrive late [1.4], or never.
func (w *injector) jamClient(lasts time.Duration, steps int) {
	open := w.cluster.liveSockets()
	if len(open) == 0 {
		return
	}
	s := open[steps%len(open)]
	p := s.up
	if steps%3 == 0 {
		p = s.down
	}
	if steps%7 == 0 {
		w.count("socket loses one way")
		w.logf("%s loses one way", s.name)
		p.vanish()
		return
	}
	w.count("socket jammed")
	w.logf("%s is jammed for %v", s.name, lasts)
	p.jammed = true
	w.after(lasts, p.release)
}

func (w *injector) killClient(silent bool, steps int) {
	a := w.workload.agents[steps%len(w.workload.agents)]
	if w.workload.resolver != nil && a == w.workload.resolver.a ||
		w.workload.manager != nil && a == w.workload.manager.k.a {
		return
	}
	if steps%3 == 0 {
		w.count("client pause")
		a.pause(w.between(100*time.Millisecond, 4*time.Second))
		return
	}
	a.die(silent)
}

// sendAway breaks a client's connection and freezes the client for longer than the grace period after a reset,
// so its messages go to other consumers. A mover then commits with operations missing [2.1], and a consumer
// settles a delivery that it has lost [3.3].
func (w *injector) sendAway(steps int) {
	var movers []*agent
	var takers []*consumer
	for _, j := range w.workload.jobs {
		switch x := j.(type) {
		case *mover:
			if !x.ended() && x.a.sock != nil {
				movers = append(movers, x.a)
			}
		case *consumer:
			if !x.ended() && x.left > 0 {
				takers = append(takers, x)
			}
		}
	}
	switch {
	case len(takers) > 0 && (steps%2 == 0 || len(movers) == 0):
		takers[steps/2%len(takers)].away = true
	case len(movers) > 0:
		w.workload.goAway(movers[steps/2%len(movers)])
	}
}

// goAway breaks a client's connection and freezes the client.
func (w *workload) goAway(a *agent) {
	if a.sock == nil {
		return
	}
	w.count("client away for too long")
	a.sock.cut()
	a.pause(w.between(5500*time.Millisecond, 8*time.Second))
}

func (w *injector) slowDisk(n *node, lasts time.Duration) {
	w.count("slow disk")
	w.logf("n%d's disk is slow", n.id)
	n.slow = w.between(10*time.Millisecond, 1500*time.Millisecond)
	w.after(lasts, func() { n.slow = 0 })
}

// forceElection makes a node campaign, or give up its leadership.
func (w *injector) forceElection(n *node, steps int) {
	n.run(n.incarnation, func() {
		w.count("forced election")
		if steps%3 == 0 {
			n.step.Transfer(0)
		} else {
			n.step.Campaign()
		}
		n.kick()
	})
}
