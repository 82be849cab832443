package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Raft keeps a leader for as long as a majority answers its heartbeats, which needs no disk. A leader that
// cannot get work done therefore has to notice that itself, and transfer leadership.
//
// Sometimes the leader cannot tell whether another node would do better. Such a transfer is speculative, and
// the names in this file call it a guess.

const (
	// diskStall is how long a leader may make no progress while another node is ahead of it. After that it is
	// stuck.
	diskStall = time.Second
	// slowTicks is the value of stallWatch.trailing at which a leader counts as slow. A leader that is always
	// at least one Raft tick behind the others reaches it after that many ticks.
	slowTicks = 50
	// applyStall is how long a committed entry may stay unapplied on the leader. A leader that applies slowly
	// holds up the whole cluster, because it stops proposing when too much is unapplied.
	applyStall = 5 * time.Second
	// guessPause is the minimum time between a node's speculative transfers in different terms. Without it, a
	// cluster that is slow everywhere would spend its time on elections.
	guessPause = 30 * time.Second
)

// stallWatch compares a leader's progress with that of its followers, once per tick.
type stallWatch struct {
	done     uint64        // the leader's progress, as a log index
	since    time.Duration // when done last advanced, or was last level with the others
	target   uint64        // the index that the others had reached one tick ago
	trailing int           // a score: +1 for each tick with done below target, -2 for any other, never below 0

	// the term of the last speculative transfer, in which a failed attempt may be repeated at once
	guessTerm  uint64
	guessAgain time.Duration // when a speculative transfer is allowed in another term
}

// reset restarts the comparison, after an election or a pause of the process.
func (w *stallWatch) reset(now time.Duration) { w.since, w.trailing = now, 0 }

// observe takes one tick's sample: done is the leader's progress, and target is that of the others. It reports
// whether the leader is persistently slow, or stuck.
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

// check transfers leadership if this node is holding the cluster up: its disk is stuck or slower than the
// others', or it applies entries more than applyStall late. Disks that are all equally slow are no reason to
// transfer. A stuck leader accepts any reachable successor, and a slow one only a successor that has all
// committed entries.
//
// Normally the leader compares its own synced index with the commit index, which runs ahead when the followers
// commit without it. While a voter is unreachable, they may be unable to do that. Every commit then waits for
// the slowest disk, whether it is the leader's or a follower's. So the leader instead compares the commit index
// with the longest follower log. A transfer to that follower is speculative: it helps if the follower can reach
// the voter that this node cannot.
func (w *stallWatch) check(l *leader) {
	own := l.commit
	best := l.commit
	missing := false
	upToDate := map[uint64]bool{} // the peers that have all committed entries
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == l.self {
			own = pr.Match
		} else if l.isVoter(id) {
			upToDate[id], best = pr.Match >= l.commit, max(best, pr.Match)
			missing = missing || l.liveness.silent(id, l.now)
		}
	})
	mayGuess := l.term == w.guessTerm || l.now >= w.guessAgain
	done, target := own, l.commit
	if missing && mayGuess {
		done, target = min(own, l.commit), best
	}
	slow, stuck := w.observe(l.now, done, target)
	lag := l.lag.at(l.now)
	unfit := slow || stuck || (lag > applyStall && mayGuess)
	if l.transferring() || !unfit {
		return
	}
	l.transfer(func(c candidate) bool { return l.stays(c.id) && (stuck || upToDate[c.id]) })
	if !l.transferring() {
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
	if missing || (!slow && !stuck) {
		w.guessTerm, w.guessAgain = l.term, l.now+guessPause
	}
	l.logger.Error(reason+"; handing leadership over", "event", "disk.slow", "for", max(l.now-w.since, lag))
}
