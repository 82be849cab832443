package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Raft keeps a leader for as long as a majority answers its heartbeats, which needs no disk. A leader that
// cannot get work done therefore has to notice that itself, and transfer leadership.

const (
	// diskStall is how long a leader may make no progress while another node is ahead of it.
	diskStall = time.Second
	// slowTicks is for how many ticks a leader may trail another node by a tick or more.
	slowTicks = 50
	// applyStall is how far a leader's state may lag its log. The leader proposes nothing new while it lags
	// that far.
	applyStall = 5 * time.Second
	// guessPause is the minimum time between two terms that a node gives up on a guess, that is, without
	// knowing that another leader will do better. Without it, a cluster that is slow everywhere would spend its
	// time on elections.
	guessPause = 30 * time.Second
)

// stallWatch compares a leader's progress with that of its followers, once per tick.
type stallWatch struct {
	done     uint64        // the leader's progress, as a log index
	since    time.Duration // when done last advanced, or had reached its target
	target   uint64        // the index that the others had reached one tick ago
	trailing int           // rises by 1 for each tick with done below target, and falls by 2 for any other

	guessTerm  uint64        // the term that was last given up on a guess
	guessAgain time.Duration // when another term may be given up on a guess
}

// reset restarts the comparison, after an election or a pause of the process.
func (w *stallWatch) reset(now time.Duration) { w.since, w.trailing = now, 0 }

// observe takes one tick's sample, and reports whether the leader is persistently slow, or stuck.
func (w *stallWatch) observe(now time.Duration, done, target uint64) (slow, stuck bool) {
	if done < w.target {
		w.trailing++
	} else {
		w.trailing = max(0, w.trailing-2)
	}
	if done >= target || done != w.done {
		w.since = now
	}
	w.done, w.target = done, target
	return w.trailing >= slowTicks, now-w.since > diskStall
}

// checkStall transfers leadership if this node is holding the cluster up. If all disks are equally slow, it
// does nothing.
//
// Normally the leader compares its own synced index with the commit index. That shows nothing while a voter is
// unreachable, because every commit may then need the slow disk, whether it is the leader's or a follower's. In
// that case the leader compares the commit index with the longest follower log instead, because that follower
// may still reach a healthy majority.
func (c *consensus) checkStall() {
	w := &c.stall
	own, best, missing := c.commit, c.commit, false
	upToDate := map[uint64]bool{} // the peers that have all committed entries
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == c.self {
			own = pr.Match
		} else if c.isVoter(id) {
			upToDate[id], best = pr.Match >= c.commit, max(best, pr.Match)
			missing = missing || c.epochs.silent(id, c.now)
		}
	})
	mayGuess := (c.term == w.guessTerm || c.now >= w.guessAgain) && !mutant.On(mutant.StalledLeaderStays)
	done, target := own, c.commit
	if missing && mayGuess {
		done, target = min(own, c.commit), best
	}
	slow, stuck := w.observe(c.now, done, target)
	lag := c.lag.at(c.now)
	if c.transferring() || !slow && !stuck && (lag <= applyStall || !mayGuess) {
		return
	}
	c.transfer(func(id uint64) bool { return c.stays(id) && (stuck || upToDate[id]) })
	if !c.transferring() {
		return // no node can take over
	}
	w.trailing = 0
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
