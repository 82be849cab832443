package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// crashAfterReply makes a node crash right after one of its next writes to a client. The reply still arrives,
// and must stay true without that node (C14).
func (w *injector) crashAfterReply(n *node, steps int) {
	if n.up {
		n.writes = 1 + steps%16
	}
}

// wrote counts a write to a client, and crashes the node if it is the one that crashAfterReply chose.
func (n *node) wrote() {
	if n.writes == 0 {
		return
	}
	if n.writes--; n.writes > 0 {
		return
	}
	n.after(0, func() {
		n.w.count("died behind an answer")
		n.crash(false)
		n.restartLater()
	})
}

// flap crashes and restarts a node several times, each time soon after it gets an epoch. The other nodes' disks
// are slow meanwhile, so commands of its previous incarnation may still be in flight to the log [1.2].
func (w *injector) flap(n *node, steps int) {
	if !n.up || len(w.cluster.nodes) == 1 {
		return
	}
	w.count("flapping node")
	n.flaps = 2 + steps%3
	for _, other := range w.cluster.nodes {
		if other != n {
			other.slow = w.between(50*time.Millisecond, 600*time.Millisecond)
			w.after(4*time.Second, func() { other.slow = 0 })
		}
	}
	n.crash(false)
	n.restartAtOnce()
}

// flapped schedules the next crash of a flapping node that has just got its epoch.
func (n *node) flapped() {
	if n.flaps == 0 {
		return
	}
	n.flaps--
	n.after(n.w.between(time.Millisecond, 500*time.Millisecond), func() {
		n.crash(false)
		n.restartAtOnce()
	})
}

// restartAtOnce restarts the process within a few milliseconds.
func (n *node) restartAtOnce() {
	incarnation := n.incarnation
	n.w.after(n.w.between(time.Millisecond, 10*time.Millisecond), func() {
		if n.incarnation == incarnation && !n.up {
			n.start()
		}
	})
}

// freezeOnDelivery freezes the next node that applies a delivery, for long enough that the others end its
// epoch. The message then goes to another consumer, and the frozen node must not write it when it resumes
// [3.8].
func (w *injector) freezeOnDelivery(steps int) {
	w.cluster.freezeFor = 1700*time.Millisecond + time.Duration(steps)*50*time.Millisecond
}

// maybeFreeze starts the freeze that freezeOnDelivery has asked for, if one of the effects is a delivery.
func (n *node) maybeFreeze(effects []command.Effect) {
	if n.w.freezeFor == 0 || n.paused || n.w.healed {
		return
	}
	for i := range effects {
		if effects[i].Kind == command.EffectDeliver {
			n.w.count("stood still with a hand-out")
			n.w.pauseNode(n, n.w.freezeFor)
			n.w.freezeFor = 0
			return
		}
	}
}
