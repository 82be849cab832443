package sim

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// diskFault injects a random disk fault. A node must stop at the first disk error, and must not acknowledge
// anything that depends on the failed write (C14).
func (w *injector) diskFault(n *node, lasts time.Duration, steps int) {
	if !n.up {
		return
	}
	kind := steps % 8
	if n.disk.real != nil && w.rng.IntN(3) == 0 {
		kind = []int{4, 7}[steps%2] // faults that only real storage can show
	}
	switch kind {
	case 0, 1, 2, 4:
		w.failDisk(n, kind, steps, lasts)
	case 3:
		w.hangDisk(n, lasts)
	case 5:
		w.lie(n, lasts)
	case 6:
		if n.disk.real == nil {
			w.wreck(n)
			return
		}
		w.lie(n, lasts)
	default:
		w.flip(n)
		w.wreck(n)
	}
}

// failDisk makes a disk fail once, fail permanently, fill up, or lose power during a write.
func (w *injector) failDisk(n *node, kind, steps int, lasts time.Duration) {
	if kind == 2 {
		w.fillDisk(n, lasts)
		return
	}
	w.logf("n%d's disk fails", n.id)
	n.diskFailing = true
	switch kind {
	case 0:
		n.disk.Fail(1)
	case 1:
		w.count("disk fails for ever")
		n.disk.FailForever()
	default:
		w.count("power lost within a write")
		n.disk.Unplug(1 + steps/8)
		n.powerless = true
	}
}

// fillDisk fills a disk for a while. Its node must wait, and then continue without losing anything.
func (w *injector) fillDisk(n *node, lasts time.Duration) {
	w.count("disk full")
	if n.space() != nil {
		w.takeSpace(n, lasts)
		return
	}
	w.logf("n%d's disk is full for %v", n.id, lasts)
	n.disk.Fill()
	w.after(lasts, func() {
		if !n.lasting.full {
			n.disk.Empty()
		}
	})
}

// hangDisk blocks all writes to the log for a while.
func (w *injector) hangDisk(n *node, lasts time.Duration) {
	w.count("disk hangs")
	w.logf("n%d's disk hangs for %v", n.id, lasts)
	n.hung = true
	incarnation := n.incarnation
	w.after(lasts, func() {
		if n.incarnation == incarnation {
			n.hung = false
		}
	})
}

// mayLoseData reports whether n's disk may permanently lose durable data. Only one node at a time may: two of
// three are a majority, and no guarantee survives that.
func (w *cluster) mayLoseData(n *node) bool {
	if n.disk.real != nil && (w.operator != nil || w.knobs.smallDisk) {
		return false // it would never return, and the others need it while one of them leaves or is full
	}
	return len(w.initialVoters) > 1 && !w.singleVoter && w.lost == nil && !n.gone && !n.removed &&
		(w.lossy == nil || w.lossy == n)
}

// lie makes a disk ignore syncs for a while, and then cuts the power.
func (w *injector) lie(n *node, lasts time.Duration) {
	if !w.cluster.mayLoseData(n) {
		return
	}
	w.cluster.lossy = n
	w.count("disk lies")
	w.logf("n%d's disk lies", n.id)
	n.disk.Lie()
	w.after(lasts, func() {
		if n.up && n.disk.Unsynced() && !w.healed {
			n.crash(true)
		}
	})
}

// flip crashes a node, flips a bit on its disk, and restarts it.
func (w *injector) flip(n *node) {
	if n.disk.real == nil || !w.cluster.mayLoseData(n) {
		return
	}
	n.crash(w.chance(50))
	if n.held {
		return // the disk has also lied about syncs, and its restart is already scheduled
	}
	where, err := n.disk.real.flip(n.disk)
	if err != nil {
		w.fail("K9", "n%d: a bit can't be changed: %v", n.id, err)
		return
	}
	w.cluster.lossy = n
	n.flipped = true
	w.count("bit flipped")
	w.logf("n%d's disk has a wrong bit: %s", n.id, where)
	n.hold()
}

// hold keeps a node down whose disk may have lost data, until the other nodes have all committed entries.
func (n *node) hold() {
	n.disk.Heal()
	n.held = true
	incarnation := n.incarnation
	var look func()
	look = func() {
		if n.incarnation != incarnation {
			return
		}
		if !n.w.caughtUp(n) {
			n.w.after(100*time.Millisecond, look)
			return
		}
		n.held = false
		n.start()
	}
	n.w.after(n.w.between(n.w.knobs.restart[0], n.w.knobs.restart[1]), look)
}

// isCorruption reports whether err means that stored data is lost or wrong.
func isCorruption(err error) bool {
	return errors.Is(err, storage.ErrCorrupt) || errors.Is(err, storage.ErrForeign) || errors.Is(err, storage.ErrVersion)
}

// handleDiskError handles an error that stops a node, if an injected disk fault explains it. It reports whether
// it did.
func (n *node) handleDiskError(step string, err error) bool {
	switch {
	case (n.lostData || n.flipped || n.disk.mayLackBodies()) && isCorruption(err):
		what := "forgotten data"
		if n.flipped {
			what = "wrong bit"
		}
		n.w.count(what + " found out")
		if n.recovers() {
			return true
		}
		n.w.logf("n%d ends for good: %s: %v", n.id, step, err)
		n.gone = true
		n.crash(false)
		return true
	case n.diskFailing && step == "start" && errors.Is(err, storage.ErrDisk):
		n.w.count("start on a failing disk")
		n.w.logf("n%d can't start: %v", n.id, err)
		n.crash(false)
		n.disk.Heal()
		n.diskFailing = false
		n.restartLater()
		return true
	}
	return false
}

// cutTail counts the kinds of damage that a power loss left at the end of a log.
func (w *cluster) cutTail(n *node, left testdisk.CrashReport) {
	for _, c := range []struct {
		is   bool
		what string
	}{
		{left.Lost, "unsynced data lost"},
		{left.Torn, "torn tail cut"},
		{left.Reordered, "reordered tail cut"},
		{left.Zeros, "zeros at a log's end"},
		{left.Names, "unsynced name lost"},
	} {
		if c.is {
			w.count(c.what)
		}
	}
	w.logf("n%d has lost unsynced data: %+v", n.id, left)
}

// checkDataLoss checks that a node that lost acknowledged entries has either stopped or caught up again.
func (w *cluster) checkDataLoss() {
	for _, n := range w.nodes {
		if !n.lostData || !n.up {
			continue
		}
		if at := n.step.Status().Applied; at < w.settled {
			w.fail("K9", "n%d has forgotten what it had acknowledged, and goes on at entry %d of %d", n.id, at, w.settled)
		} else {
			w.count("forgotten data filled in")
		}
	}
}
