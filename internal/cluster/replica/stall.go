package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Raft keeps a leader for as long as a majority answers its heartbeats, which needs no disk. A leader that cannot get
// work done therefore has to notice that itself, and hand over.

const (
	// diskStall is how long a leader may make no progress while another node is ahead of it.
	diskStall = time.Second
	// slowTicks is for how many ticks a leader may be behind another node by a tick or more.
	slowTicks = 50
	// applyStall is how far a leader's state may lag behind its log. It proposes nothing new meanwhile.
	applyStall = 5 * time.Second
	// guessPause is the least time between two terms that a node gives up without knowing that another leader will do
	// better. Without it, a cluster that is slow everywhere would spend its time on elections.
	guessPause = 30 * time.Second
)

// stallWatch compares a leader's progress with that of its followers, once per tick.
type stallWatch struct {
	done   uint64        // the leader's progress, as a log index
	since  time.Duration // when that last moved, or had nothing to catch up with
	target uint64        // how far the others were a tick ago
	behind int           // ticks at which done was below target, less twice the others

	guessTerm  uint64        // the term that was last given up on a guess
	guessAgain time.Duration // when another may be
}

// reset starts the comparison afresh, after an election or a pause of the process.
func (w *stallWatch) reset(now time.Duration) { w.since, w.behind = now, 0 }

// observe takes one tick's sample, and reports whether the leader is persistently slow, or stuck.
func (w *stallWatch) observe(now time.Duration, done, target uint64) (slow, stuck bool) {
	if done < w.target {
		w.behind++
	} else {
		w.behind = max(0, w.behind-2)
	}
	if done >= target || done != w.done {
		w.since = now
	}
	w.done, w.target = done, target
	return w.behind >= slowTicks, now-w.since > diskStall
}

// checkStall hands leadership over if this node holds the cluster up. If all disks are equally slow, it stays.
//
// Normally the leader compares its own disk with the commit index. That shows nothing while a voter is out of its
// reach, because every commit may then need the bad disk, its own or a follower's. The follower that is furthest ahead
// may still reach a healthy majority, so the leader compares the commit index with that follower's log.
func (c *core) checkStall() {
	w := &c.stall
	own, best, missing := c.commit, c.commit, false
	whole := map[uint64]bool{} // the peers that have all committed entries
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == c.self {
			own = pr.Match
		} else if c.votes(id) {
			whole[id], best = pr.Match >= c.commit, max(best, pr.Match)
			missing = missing || c.epochs.silent(id, c.now)
		}
	})
	mayGuess := (c.term == w.guessTerm || c.now >= w.guessAgain) && !mutant.On(mutant.StalledLeaderStays)
	done, target := own, c.commit
	if missing && mayGuess {
		done, target = min(own, c.commit), best
	}
	slow, stuck := w.observe(c.now, done, target)
	lag := c.lag.of(c.now)
	if c.transferring() || !slow && !stuck && (lag <= applyStall || !mayGuess) {
		return
	}
	c.transfer(func(id uint64) bool { return c.stays(id) && (stuck || whole[id]) })
	if !c.transferring() {
		return // nobody can take over
	}
	w.behind = 0
	reason := "this node's disk is stuck, or much slower than the others'"
	switch {
	case !slow && !stuck:
		reason = "this node's state lags too far behind its log"
	case own >= best:
		reason = "this node's followers write too slowly, and it cannot reach the other nodes"
	}
	if missing || !slow && !stuck {
		w.guessTerm, w.guessAgain = c.term, c.now+guessPause
	}
	c.logger.Error(reason+"; handing leadership over", "event", "disk.slow", "for", max(c.now-w.since, lag))
}
