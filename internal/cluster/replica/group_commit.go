package replica

import "time"

const (
	// gatherFor is the longest that a small entry waits for more records.
	gatherFor = 5 * time.Millisecond
	// groupShare is the part of the concurrent records that an entry waits for. It is below 1, so that one slow client
	// does not hold up the others.
	groupShare = 0.8
	// minGroup is the smallest number of records that is worth waiting for.
	minGroup = 5
	// concurrencyDecay is applied with each entry, so that a peak is forgotten after about a hundred of them.
	concurrencyDecay = 0.98
	// maxGroupBackoff limits how many entries go without waiting for a group, after such waits have timed out.
	maxGroupBackoff = 64
)

// groupCommit decides how long the leader holds a small entry back, so that more records share it. Each entry costs
// every node an fsync and several network calls. An entry waits for two things:
//
//   - The previous entry's commit, because the disks are busy with that one anyway.
//   - A group: most of the records that have recently been under way together. Clients that were answered together
//     return together, and the first of them would otherwise get an entry to itself.
//
// Both waits end after twice the time of a sync, however slow the network is. The zero value is ready.
type groupCommit struct {
	// until is when the current wait ends, or 0 if no entry is waiting.
	until time.Duration

	syncTime    time.Duration // moving average of the time from proposing an entry until the leader has synced it
	busyUntil   time.Duration // the end of the wait for the previous entry
	queuedAt    time.Duration // when the next entry first had to wait, or 0
	concurrency float64       // decaying peak of the number of records that are queued or unapplied
	// Clients that send at their own pace form no groups. So backoff doubles when a wait for a group times out, and
	// halves when an entry has its group or needs none. skip is how many more entries go without such a wait.
	backoff, skip int
	incomplete    bool // the next entry has fewer records than it has waited for
}

// pendingWork describes the leader's records when an entry could be proposed.
type pendingWork struct {
	queued      int  // records for the next entry
	unapplied   int  // records in earlier entries that the leader has not applied
	uncommitted bool // an earlier entry is not committed, and the next one is small
	enough      bool // the next entry needs no group, because it is fairly large or has one of the leader's commands
}

// hold reports whether the next entry should wait. If so, ask again when work changes, and at g.until.
func (g *groupCommit) hold(now time.Duration, work pendingWork) bool {
	if g.queuedAt == 0 {
		g.queuedAt = now
	}
	g.concurrency = max(g.concurrency, float64(work.queued+work.unapplied))
	group := int(g.concurrency*groupShare + 0.5)
	g.incomplete = g.skip == 0 && !work.enough && group >= minGroup && work.queued < group

	var until time.Duration
	if work.uncommitted {
		until = g.busyUntil
	}
	if g.incomplete {
		until = max(until, g.queuedAt+min(2*g.syncTime, gatherFor))
	}
	if now < until {
		g.until = until
		return true
	}
	if g.incomplete {
		g.concurrency = float64(work.queued + work.unapplied)
	}
	return false
}

// proposed notes that the leader has proposed an entry.
func (g *groupCommit) proposed(now time.Duration) {
	switch {
	case g.skip > 0:
		g.skip--
	case g.incomplete:
		g.skip, g.backoff = g.backoff, min(max(1, 2*g.backoff), maxGroupBackoff)
	default:
		g.backoff /= 2
	}
	g.concurrency *= concurrencyDecay
	g.busyUntil = now + gatherFor
	g.queuedAt = 0
	g.incomplete = false
}

// synced notes how long the leader took to sync an entry. After the latest entry, the followers' disks get as long
// again. The rest of the time until the commit is the network's.
func (g *groupCommit) synced(now, took time.Duration, latest bool) {
	g.syncTime += (min(took, gatherFor) - g.syncTime) / 8
	if latest {
		g.busyUntil = min(g.busyUntil, now+took)
	}
}
