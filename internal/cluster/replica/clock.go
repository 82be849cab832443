package replica

import (
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The state machine cannot read a clock, because all replicas must compute the same result. So the leader puts
// two times in each entry. Wall-clock time drives message expiry, and comes from the clocks of a majority (see
// clock_peers.go). Cluster uptime drives grace periods and timeouts, and advances only while there is a leader, so
// that they do not run out during an outage. Wall-clock times in these files are in milliseconds since 1970.

const (
	// clockSlackMillis is how far a confirmed timestamp may be from the majority's time (see [4.5] in
	// internal/rules.md).
	clockSlackMillis = 1000
	// maxSkewMillis is the difference from which two clocks disagree.
	maxSkewMillis = 5000
	// stillTickMillis is the least uptime between two ticks that only the uptime calls for, while the wall-clock time
	// is unconfirmed.
	stillTickMillis = 100
)

// logClock computes the two timestamps that the leader puts in each entry: wall-clock time and cluster uptime.
// Neither ever goes back, except that an operator's SetTime command can set the wall-clock time back.
type logClock struct {
	wall, uptime int64 // the highest timestamps seen in the log
	// sets is the number of SetTime commands that had been applied when wall was written. An entry with a lower
	// count predates the last SetTime, so its wall-clock time is ignored.
	sets uint64

	uptimeAt time.Duration // the monotonic time at which uptime was current
	// wallOrigin is wall minus the monotonic time at which this node learned of it. The true time has advanced by at
	// least as much as the monotonic time since then.
	wallOrigin int64

	peers peerClocks
	judge clockJudge

	// The fields below are as of the last call of timer.
	span  timeSpan
	known bool // the clocks of a majority are known, and span and origin follow from them
	// origin is the cluster's time minus the monotonic time, as last known, or 0.
	origin int64
	// stepped is set if the cluster's time has jumped since this leader's last entry, as when a single node's clock
	// is set.
	stepped bool
}

// observe advances the clock to the timestamps of an entry, whichever leader wrote it.
func (l *logClock) observe(now time.Duration, h command.EntryHeader) {
	if h.Sets > l.sets {
		l.peers.forget() // the operator has corrected the clocks, so their old readings would undo the SetTime
	}
	if h.Sets > l.sets || (h.Sets == l.sets && h.Wall > l.wall) {
		l.wall, l.sets = h.Wall, h.Sets
		l.wallOrigin = h.Wall - now.Milliseconds()
	}
	l.uptime = max(l.uptime, h.Uptime)
}

// elected resumes the uptime when this node becomes leader. Time without a leader does not count.
func (l *logClock) elected(now time.Duration) {
	l.uptimeAt, l.stepped = now, false
}

// timer exchanges clocks with the peers, and works out the cluster's time. It must run in each step before an entry
// is packed.
func (l *logClock) timer(v *raftView) {
	l.peers.readOwn(v)
	l.span, l.known = l.peers.span(v)
	if l.known {
		origin := l.estimate(v.now, v.wall) - v.now.Milliseconds()
		l.stepped = l.stepped || (l.origin != 0 && disagree(origin, l.origin))
		l.origin = origin
	}
	l.peers.tell(v, v.isLeader() && !l.known)
	l.judge.timer(v, l)
}

// estimate returns the time according to the majority. If the clocks disagree, it is the earliest that may be true, so
// that nothing happens too soon. own is this node's clock.
func (l *logClock) estimate(now time.Duration, own int64) int64 {
	at := l.span.earliest
	if passed := l.wallOrigin + now.Milliseconds(); passed-at >= maxSkewMillis {
		at = max(at, min(passed, l.span.latest)) // the log shows that the earliest clock is behind
	}
	if disagree(own, at) {
		return at
	}
	// The own clock is the more exact, because the readings of the others have been under way.
	return min(max(own, at-clockSlackMillis), at+clockSlackMillis)
}

// peek returns the header that the leader would give an entry now. ok is false until the clocks of a majority are
// known, because with fewer a wrong clock could not be recognised.
func (l *logClock) peek(v *raftView) (h command.EntryHeader, ok bool) {
	h = command.EntryHeader{Wall: l.wall, Uptime: l.uptime + (v.now - l.uptimeAt).Milliseconds(), Sets: l.sets}
	if !l.known {
		return h, false
	}
	h.Wall = max(h.Wall, l.origin+v.now.Milliseconds())
	h.Unconfirmed = l.stepped || l.span.latest-h.Wall > clockSlackMillis || h.Wall-l.span.earliest >= maxSkewMillis
	return h, true
}

// times returns the times that the state's timers would reach in an entry that is stamped now.
func (l *logClock) times(v *raftView) (wall, uptime int64) {
	h, _ := l.peek(v)
	elapsed := h.Uptime - l.uptime
	if h.Unconfirmed && elapsed >= stillTickMillis && command.UnconfirmedTimes.In(v.progress.level) {
		return max(h.Wall, l.wall+elapsed), h.Uptime // durations run on, even if the wall-clock time stands still
	}
	return h.Wall, h.Uptime
}

// nextHeader advances the clock and returns the header for the leader's next entry. ok is false if that entry must
// wait. caughtUp reports whether the leader has applied all entries of earlier terms.
func (l *logClock) nextHeader(v *raftView, caughtUp bool) (h command.EntryHeader, ok bool) {
	h, ok = l.peek(v)
	marks := command.UnconfirmedTimes.In(v.progress.level)
	if !ok || (h.Unconfirmed && !marks && !caughtUp) { // the log may have raised the feature level
		return h, false
	}
	h.Unconfirmed = h.Unconfirmed && marks
	l.uptimeAt += time.Duration(h.Uptime-l.uptime) * time.Millisecond
	l.stepped = false
	l.observe(v.now, h)
	return h, true
}

// disagree reports whether two times are too far apart to come from correct clocks.
func disagree(a, b int64) bool { return max(a-b, b-a) >= maxSkewMillis }

// loadLastTimes reads the timestamps of the newest entry that has any; empty entries and configuration changes
// have none. It looks at no more than 100 entries. If this node becomes leader, its entries must not have
// earlier timestamps.
func (l *logClock) loadLastTimes(s *raftStorage) error {
	for i, n := s.start.Last, 0; i >= s.start.First && i > 0 && n < 100; i, n = i-1, n+1 {
		entries, err := s.Entries(i, i+1, 0)
		if err != nil {
			return err
		}
		if len(entries) == 0 || len(entries[0].Data) == 0 || entries[0].GetType() != pb.EntryNormal {
			continue
		}
		h, _, err := command.DecodeEntry(entries[0].Data)
		if err != nil {
			return fmt.Errorf("entry %d of the log: %w", i, err)
		}
		l.observe(0, h)
		return nil
	}
	return nil
}
