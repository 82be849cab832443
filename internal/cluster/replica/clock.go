package replica

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The state machine cannot read a clock, because all replicas must compute the same result. So the leader puts
// two times in each entry. Wall-clock time drives message expiry. Cluster uptime drives grace periods and
// timeouts, and advances only while there is a leader, so that they do not run out during an outage.

// clockSlackMillis is how far the log's wall-clock time may run ahead of the median of the voters' clocks
// (see [4.5] in docs/internals/rules.md).
const clockSlackMillis = 1000

// A leader whose clock is maxClockSkew or more from the median of the voters' clocks transfers leadership. It
// tries again every skewRetryEvery.
const (
	maxClockSkew   = 5 * time.Second
	skewRetryEvery = 10 * time.Second
)

// logClock computes the two timestamps that the leader puts in each entry: wall-clock time and cluster uptime.
// Neither ever goes back, except that an operator's SetTime command can set the wall-clock time back.
//
// In its methods, now is the monotonic time, and own is this node's wall-clock time in milliseconds since 1970.
type logClock struct {
	wall, uptime int64 // the highest timestamps seen in the log, in milliseconds
	// sets is the number of SetTime commands that had been applied when wall was written. An entry with a lower
	// count predates the last SetTime, so its wall-clock time is ignored.
	sets uint64

	uptimeAt time.Duration // the monotonic time at which uptime was current
	sentAt   time.Duration // when this node last sent its wall-clock time to the leader
	others   map[uint64]clockSample
	voters   int
	voter    map[uint64]bool // true for each voter other than this node
}

// clockSample is another voter's wall-clock time, and the monotonic time at which it arrived.
type clockSample struct {
	wall int64
	at   time.Duration
}

// observe advances the clock to the timestamps of an entry, whichever leader wrote it.
func (l *logClock) observe(h command.EntryHeader) {
	switch {
	case h.Sets > l.sets:
		l.wall, l.sets = h.Wall, h.Sets
	case h.Sets == l.sets:
		l.wall = max(l.wall, h.Wall)
	}
	l.uptime = max(l.uptime, h.Uptime)
}

// elected resumes the uptime when this node becomes leader. Time without a leader does not count.
func (l *logClock) elected(now time.Duration) { l.uptimeAt = now }

// sample records another voter's wall-clock time.
func (l *logClock) sample(node uint64, wall int64, now time.Duration) {
	if l.voter[node] {
		l.others[node] = clockSample{wall, now}
	}
}

// setVoters sets the nodes whose clocks count towards the median.
func (l *logClock) setVoters(voters []uint64, self uint64) {
	l.voters, l.voter = len(voters), map[uint64]bool{}
	for _, id := range voters {
		l.voter[id] = id != self
	}
	for id := range l.others {
		if !l.voter[id] {
			delete(l.others, id)
		}
	}
}

// median returns the lower median of the voters' clocks, including this node's. ok is false until the clocks of
// a majority are known, because with fewer a wrong clock could not be recognised.
func (l *logClock) median(now time.Duration, own int64) (median int64, ok bool) {
	clocks := append(make([]int64, 0, 8), own) // stays on the stack
	for _, s := range l.others {
		clocks = append(clocks, s.wall+(now-s.at).Milliseconds())
	}
	slices.Sort(clocks)
	// With an even count take the lower value, so that one clock that runs ahead cannot decide the result.
	return clocks[(len(clocks)-1)/2], len(clocks) > l.voters/2
}

// skew returns how far this node's clock is from the median, or 0 if the median is not known.
func (l *logClock) skew(now time.Duration, own int64) time.Duration {
	median, ok := l.median(now, own)
	if !ok {
		return 0
	}
	return time.Duration(max(own-median, median-own)) * time.Millisecond
}

// times returns the timestamps that the leader would give an entry now. The wall-clock time is the leader's
// own, but at most clockSlackMillis ahead of the median, if that is known, and never below the last timestamp.
// The uptime advances with the monotonic clock.
func (l *logClock) times(now time.Duration, own int64) (wall, uptime int64) {
	wall = own
	if median, ok := l.median(now, own); ok {
		wall = min(own, median+clockSlackMillis)
	}
	return max(l.wall, wall), l.uptime + (now - l.uptimeAt).Milliseconds()
}

// nextHeader advances the clock and returns the header for the next entry.
func (l *logClock) nextHeader(now time.Duration, own int64) command.EntryHeader {
	wall, uptime := l.times(now, own)
	l.uptimeAt += time.Duration(uptime-l.uptime) * time.Millisecond
	l.wall, l.uptime = wall, uptime
	return command.EntryHeader{Wall: wall, Uptime: uptime, Sets: l.sets}
}

// nearMedian reports whether another voter's clock is known to be close to the median. A leader with a wrong
// clock transfers leadership only to such a node, because any other node would have to pass it on again.
func (l *logClock) nearMedian(node uint64, now time.Duration, own int64) bool {
	median, known := l.median(now, own)
	s, sampled := l.others[node]
	skew := s.wall + (now - s.at).Milliseconds() - median
	return known && sampled && max(skew, -skew) < maxClockSkew.Milliseconds()
}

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
		l.observe(h)
		return nil
	}
	return nil
}
