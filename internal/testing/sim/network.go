package sim

import "time"

// The shortest and longest pause before a node redials a peer, as in package peer.
const (
	redialFirst = 5 * time.Millisecond
	redialLast  = 250 * time.Millisecond
)

// link carries frames from one node to a peer. It has two ordered streams, which are up or down together. The
// opposite direction is a separate link. Frames of a stream stay in order, unless the run has an unreliable
// network.
type link struct {
	w        *cluster
	from, to *node
	up       bool
	epoch    int // incremented when the link breaks, which drops the frames in flight

	arrives [2]time.Duration // the arrival time of each stream's last frame
	arrival [2]func()        // arrive, bound once to avoid allocations
	blocked bool             // partitioned: frames wait, as they do while TCP retransmits
	frames  [2][][]byte      // frames in flight, in order
	held    [2]int           // the number of frames that became due while the link was blocked
	gone    bool             // PeerGone was called since the link broke
	refused bool             // that call reported a refused connection
	dialing bool
	lasting bool // unblock has no effect

	refusesUntil time.Duration // until then, dials are refused although the peer is running
}

// send queues a frame. It returns false if the link is down.
func (l *link) send(urgent bool, frame []byte) bool {
	if !l.up {
		return false
	}
	s := 0
	if urgent {
		s = 1
	}
	if l.w.sent != nil && l.w.sent(l, s, frame) {
		return true
	}
	l.carry(s, frame)
	return true
}

// carry schedules a frame's arrival. An unreliable network may drop, duplicate, delay or corrupt it.
func (l *link) carry(s int, frame []byte) {
	w := l.w
	delay := w.between(w.knobs.nodeDelay[0], w.knobs.nodeDelay[1])
	if w.wild() {
		switch {
		case w.chance(w.knobs.drop):
			w.count("node frame dropped")
			return
		case w.chance(w.knobs.duplicate):
			w.count("node frame duplicated")
			l.stray(s, frame, delay*3)
		case w.chance(w.knobs.reorder):
			w.count("node frame overtaken")
			l.stray(s, frame, delay*10)
			return
		case w.rng.IntN(1000) < w.knobs.corrupt:
			w.count("node frame corrupted")
			frame = append([]byte(nil), frame...)
			frame[w.rng.IntN(len(frame))] ^= 1 << w.rng.IntN(8)
		}
	}
	l.frames[s] = append(l.frames[s], frame)
	l.move(s, delay)
}

// stray delivers a frame outside its stream's order.
func (l *link) stray(s int, frame []byte, delay time.Duration) {
	l.later(delay, func() {
		if l.blocked {
			l.frames[s] = append(l.frames[s], frame)
			l.held[s]++
			return
		}
		l.deliver(frame)
	})
}

// move schedules the arrival of a stream's next frame.
func (l *link) move(s int, delay time.Duration) {
	l.arrives[s] = max(l.arrives[s], l.w.now+delay)
	if l.arrival[s] == nil {
		l.arrival[s] = func() { l.arrive(s) }
	}
	l.later(l.arrives[s]-l.w.now, l.arrival[s])
}

func (l *link) arrive(s int) {
	if l.blocked {
		l.held[s]++
		return
	}
	l.deliver(shift(&l.frames[s]))
}

// shift removes and returns the first element. It reuses the slice's array once that is empty.
func shift[T any](pieces *[]T) T {
	all := *pieces
	*pieces = all[1:]
	if len(all) == 1 {
		*pieces = all[:0]
	}
	return all[0]
}

// later schedules f, unless the link breaks first.
func (l *link) later(d time.Duration, f func()) { l.w.plan(d, event{run: f, count: &l.epoch}) }

// deliver passes a frame to the peer's process, or queues it while that is frozen.
func (l *link) deliver(frame []byte) {
	if epoch := l.epoch; !l.to.runs(l.to.incarnation) {
		l.to.run(l.to.incarnation, func() {
			if l.epoch == epoch {
				l.deliver(frame)
			}
		})
		return
	}
	l.w.hash(frame)
	if err := l.to.step.Receive(uint64(l.from.id), frame); err != nil {
		l.w.logf("n%d breaks the stream from n%d: %v", l.to.id, l.from.id, err)
		l.lose()
		return
	}
	l.to.kick()
}

// silent handles the peer's machine losing power. The sender's TCP times out after a while.
func (l *link) silent() {
	epoch := l.epoch
	l.w.after(l.w.between(time.Second, 10*time.Second), func() {
		if l.epoch == epoch {
			l.lose()
		}
	})
}

// block partitions this direction. If that lasts, the sender's TCP times out.
func (l *link) block() {
	if l.blocked {
		return
	}
	l.blocked = true
	epoch := l.epoch
	l.w.after(l.w.between(time.Second, 10*time.Second), func() {
		if l.blocked && l.epoch == epoch {
			l.lose()
		}
	})
}

// unblock ends the partition. The waiting frames arrive late.
func (l *link) unblock() {
	if !l.blocked || l.lasting {
		return
	}
	l.blocked = false
	held := l.held
	l.held = [2]int{}
	for s, n := range held {
		for range n {
			l.move(s, l.w.between(l.w.knobs.nodeDelay[0], l.w.knobs.nodeDelay[1]))
		}
	}
}

// lose breaks the link. The sender is notified, and redials.
func (l *link) lose() {
	if !l.up {
		return
	}
	l.drop()
	l.w.count("node stream lost")
	l.from.after(l.w.between(0, 2*time.Millisecond), func() {
		l.from.step.PeerLost(uint64(l.to.id))
		l.from.kick()
		l.dial(redialFirst)
	})
}

// drop takes the link down and discards the frames in flight.
func (l *link) drop() {
	l.up = false
	l.epoch++
	l.frames, l.held = [2][][]byte{}, [2]int{}
	l.arrives = [2]time.Duration{}
	l.gone = false
	l.refused = false
	l.dialing = false
}

// redial cancels any back-off and dials soon, because the peer has shown that it is up.
func (l *link) redial() {
	if l.up || !l.from.up {
		return
	}
	l.epoch++
	l.dialing = false
	l.dial(redialFirst)
}

// dial tries to connect after a pause, and keeps trying until the link is up.
func (l *link) dial(pause time.Duration) {
	if l.up || l.dialing {
		return
	}
	l.dialing = true
	epoch := l.epoch
	l.from.after(pause, func() {
		if l.epoch != epoch || l.up {
			return
		}
		l.dialing = false
		back := l.w.link(l.to, l.from)
		cut := l.blocked || back.blocked
		refusing := l.w.now < l.refusesUntil && !l.w.healed
		seemsGone := !l.to.up && !l.to.poweredOff || l.to.up && refusing && !back.up
		switch {
		case l.to.up && !cut && !l.to.paused && !refusing:
			if l.refusedAsRemoved() {
				return
			}
			l.up = true
			l.w.logf("n%d reaches n%d", l.from.id, l.to.id)
			l.from.step.PeerUp(uint64(l.to.id))
			l.from.kick()
			return
		case seemsGone && !cut && !l.refused:
			l.gone, l.refused = true, true
			l.from.step.PeerGone(uint64(l.to.id), true)
			l.from.kick()
		case (cut || l.to.poweredOff || l.to.paused || refusing) && !l.gone:
			l.gone = true
			l.from.step.PeerGone(uint64(l.to.id), false)
			l.from.kick()
		}
		l.dial(l.w.between(redialFirst, redialLast))
	})
}

// link returns the link that carries frames from one node to another.
func (w *cluster) link(from, to *node) *link { return w.links[from.id-1][to.id-1] }

// eachLink calls f for every link from and to n.
func (n *node) eachLink(f func(l *link, outgoing bool)) {
	for _, other := range n.w.nodes {
		if other != n {
			f(n.w.link(n, other), true)
			f(n.w.link(other, n), false)
		}
	}
}
