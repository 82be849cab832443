package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// In some runs, one node has a disk that is too small for a backlog of large messages, the ballast. Healing does not
// enlarge it. The others must go on without that node, and it must catch up once the ballast is purged (C21).

const (
	// Of every smallDiskEvery seeds, two have a small disk. In one, it fills during the faults, and the cluster is quiet
	// before the purge. In the other, it fills afterwards, and meets a slow node and a dead one.
	smallDiskEvery = 200
	quietSeed      = 13
	busySeed       = 63

	ballastQueue = "ballast"
	// handOverAttempts is how often a leader is asked to hand over before that must have worked.
	handOverAttempts = 10
)

// turnDiskKnobs selects the runs with real storage, and those with full disks. A node with a small disk needs all
// others, so none is removed or stays faulty.
func (w *simulation) turnDiskKnobs(k *knobs) {
	if w.hasStall() {
		k.limits.UnansweredProposals = stallProposals
	}
	kind := w.cfg.Seed % smallDiskEvery
	k.smallDisk = (kind == quietSeed || kind == busySeed) && w.cfg.Nodes == 0 && !w.cfg.Liveness && !k.members
	k.real = w.cfg.Seed%10 == 7 && !w.cfg.Standby || k.smallDisk // only fake disks can rejoin after a promotion
	if !k.real {
		return
	}
	w.count("real disk")
	k.faults += 2
	if k.members {
		w.count("real disk and members change")
	}
}

// ballast is a client that sends large messages, one at a time. No checker follows them.
type ballast struct {
	*goClient
	snd  *client.Sender
	left int64 // bytes still to send
	open bool
}

// startBallast starts a client that sends a little more than the small disk can take now.
func (w *workload) startBallast() *ballast {
	space := w.cluster.small.space()
	b := &ballast{left: max(0, space.meter.LogSpace()) + 200<<10 + w.rng.Int64N(500<<10)}
	b.goClient = w.newGoClient(fmt.Sprintf("ballast%d", len(w.jobs)), false, func() {
		b.snd = b.s.NewSender(ballastQueue, "")
		b.send()
	})
	w.jobs = append(w.jobs, b)
	return b
}

func (b *ballast) send() {
	if b.left <= 0 || b.ended() {
		return
	}
	size := limitedSegment + b.w.rng.IntN(limitedSegment) // it fills a segment of its own, so no node moves it
	b.left -= int64(size)
	b.open = true
	x := b.snd.Send(msgcodec.AppendData(nil, make([]byte, size)))
	b.k.then(&x.Op, func() {
		b.open = false
		b.a.soon(0, 20*time.Millisecond, b.send)
	})
}

func (b *ballast) over() bool    { return b.ended() || !b.open && b.left <= 0 }
func (b *ballast) about() string { return b.a.name + " sends" }

// planBallast creates the ballast's queue, and may let the small disk fill up while the faults occur.
func (w *injector) planBallast() {
	if w.cluster.small == nil {
		return
	}
	w.workload.order(&command.QueueCreate{Name: ballastQueue}, func() {
		w.after(w.between(0, w.knobs.length), func() {
			if !w.healed && w.cluster.small.up && w.cfg.Seed%smallDiskEvery == quietSeed {
				w.workload.startBallast()
			}
		})
	})
}

// playFullNode checks the cluster while the small disk is full, and then purges the ballast. Nothing else is written
// after that.
func (w *simulation) playFullNode() {
	small := w.cluster.small
	if small == nil || w.fatal != "" || len(w.violations) > 0 {
		return
	}
	if w.cfg.Seed%smallDiskEvery == quietSeed {
		w.fillSmallDisk()
		w.watchMemory()
		w.awaitQuiet()
		w.handOver() // the new leader does not know where the full node's log ends
	} else {
		w.checkHandOver()
		w.watchMemory()
		w.dependOnFullNode()
	}
	if w.chance(60) {
		defer w.fillMajority()()
	}
	purged := false
	w.workload.order(&command.QueuePurge{Name: ballastQueue}, func() { purged = true })
	w.await("the ballast is not purged", func() bool { return purged })
}

// fillSmallDisk sends ballast, unless the log on the small disk is waiting for space already.
func (w *simulation) fillSmallDisk() {
	small := w.cluster.small
	w.await("the node with the small disk does not run", func() bool { return small.up })
	if small.up && !small.step.Full() {
		w.await("the ballast is not sent", w.workload.startBallast().over)
	}
	if small.up && small.step.Full() {
		w.count("node stays full")
	}
}

// fillMajority lets another program fill a second disk, until the returned function is called. The node with the small
// disk cannot know that it is too far behind to help with the purge, and gives its last bytes to its log.
func (w *simulation) fillMajority() (empty func()) {
	c := w.cluster
	w.await("the ballast is not sent", w.workload.startBallast().over)
	leader := w.awaitLeaderWithSpace()
	second := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n != c.small && n != leader })]
	w.count("two disks are full")
	taken := second.space().takeFree()
	c.runUntil(w.now+w.between(5*time.Second, 15*time.Second), nil)
	if w.chance(50) {
		w.takeLastBytes()
	}
	return func() { second.space().take(-taken) }
}

// takeLastBytes lets another program keep all that comes free on the small disk, for as long as the log there waits.
func (w *simulation) takeLastBytes() {
	if small := w.cluster.small; small.up && small.step.Full() {
		w.count("last bytes taken")
		small.space().takeFree()
		w.after(time.Second, w.takeLastBytes)
	}
}

// awaitQuiet waits until timers cause no more entries. Those would push the full node's position out of the leader's
// log, and Raft would then offer a checkpoint by itself.
func (w *simulation) awaitQuiet() {
	c := w.cluster
	for end, before := w.now+finishBound, 0; w.now < end && len(c.committed) > before && w.fatal == ""; {
		before = len(c.committed)
		c.runUntil(w.now+2*time.Second, nil)
	}
}

// dependOnFullNode sometimes stops another node for a while. The full node then writes what it can, because the cluster
// needs it, but must keep the space for a checkpoint.
func (w *simulation) dependOnFullNode() {
	n := w.cluster.anyNode()
	if n == w.cluster.small {
		return
	}
	w.count("full node is needed")
	n.crash(false)
	more := w.workload.startBallast()
	w.cluster.runUntil(w.now+w.between(4*time.Second, 10*time.Second), nil)
	n.start()
	w.await("the ballast is not sent", more.over)
	w.awaitLeaderWithSpace()
}

// checkHandOver fills the small disk, and checks that the leader can hand over although its only successor with space
// is slow (K10).
func (w *simulation) checkHandOver() {
	c := w.cluster
	first := c.leader()
	slow := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n != c.small && n != first })]
	slow.slow = 250 * time.Millisecond
	isSlow := func(s replica.SlowNode) bool { return int(s.Node) == slow.id }
	for round := 0; round < 20 && (!slow.up || !slices.ContainsFunc(slow.step.Status().Slow, isSlow)); round++ {
		w.workload.order(&command.PolicyPut{Pattern: ballastQueue}, func() {}) // only writes show a slow disk
		c.runUntil(w.now+400*time.Millisecond, nil)
	}
	w.fillSmallDisk()
	if leader := w.awaitLeaderWithSpace(); leader != nil && slices.ContainsFunc(leader.step.Status().Slow, isSlow) {
		w.count("hand-over beside a slow node and a full one")
	}
	if !w.handOver() && w.fatal == "" {
		w.fail("K10", "the leader has not handed over in %d attempts, while n%d is full; %s",
			handOverAttempts, c.small.id, c.describe())
	}
	slow.slow = 0
}

// awaitLeaderWithSpace waits until a node with a large disk leads, and returns it, or nil after a violation.
func (w *simulation) awaitLeaderWithSpace() (leader *node) {
	w.await("no node with space leads", func() bool {
		leader = nil
		for _, n := range w.cluster.nodes {
			if n.up && n.leads && n != w.cluster.small {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// handOver asks the leader to hand over until a new term begins, and reports whether one did.
func (w *simulation) handOver() bool {
	leader := w.cluster.leader()
	if !leader.up {
		return false
	}
	term := leader.step.Status().Term
	moved := func() bool { return !leader.up || leader.step.Status().Term > term }
	for attempt := 0; attempt < handOverAttempts && !moved(); attempt++ {
		leader.step.Transfer(0)
		leader.kick()
		w.cluster.runUntil(w.now+1500*time.Millisecond, moved)
	}
	return moved()
}

// await runs the healed cluster until done returns true, which must happen within finishBound (K10).
func (w *simulation) await(otherwise string, done func() bool) {
	if !done() {
		w.cluster.runUntil(w.now+finishBound, done)
	}
	if w.fatal == "" && !done() {
		w.fail("K10", "after %v %s; %s", finishBound, otherwise, w.cluster.describe())
	}
}
