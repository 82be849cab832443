package replica

import (
	"math"
	"slices"
	"time"
)

const (
	// judgeEvery is how often a node judges its clock. A fault must show twice in a row, because a reading that a
	// stalled connection has delayed looks like a clock that is behind.
	judgeEvery = 500 * time.Millisecond
	// skewRetryEvery is how often a leader with a wrong clock tries to transfer leadership.
	skewRetryEvery = 10 * time.Second
)

// ClockStatus is a node's judgement of its clock and of the cluster's time. Differences below 5 s count as none.
type ClockStatus struct {
	// Skew is how far this node's clock is ahead of the other voters', or behind them if it is negative. It is 0 if a
	// majority agrees with this one.
	Skew time.Duration
	// Disputed is set if there is a Skew, but no majority tells whose clock is wrong.
	Disputed bool
	// LogAhead is how far the cluster's time is ahead of the majority's clocks. It stands still until they catch up, or
	// an operator sets it.
	LogAhead time.Duration

	origin int64 // see logClock.origin
}

// clockJudge keeps a node's ClockStatus.
type clockJudge struct {
	status, last ClockStatus // what is reported, and what the last round found
	at           time.Duration
}

func (j *clockJudge) timer(v *raftView, l *logClock) {
	j.status.origin = l.origin
	if v.now < j.at {
		return
	}
	j.at = v.now + judgeEvery
	found := ClockStatus{Skew: l.peers.skew(v), origin: l.origin}
	if l.known && l.wall-l.span.latest >= maxSkewMillis {
		found.LogAhead = millis(l.wall - l.span.latest)
	}
	before := j.last
	j.last = found
	if before.Skew == 0 {
		found.Skew = 0
	}
	if before.LogAhead == 0 {
		found.LogAhead = 0
	}
	found.Disputed = found.Skew != 0 && !(l.known && l.span.excludes(v.wall))
	if found.Skew != 0 && j.status.Skew == 0 {
		v.logger.Error("this node's clock differs from the other nodes'; check NTP", "event", "clock.skewed",
			"by", found.Skew)
	}
	if found.LogAhead != 0 && j.status.LogAhead == 0 {
		v.logger.Error("the cluster's time is ahead of the nodes' clocks", "event", "clock.ahead", "by", found.LogAhead)
	}
	j.status = found
}

// skew returns how far this node's clock is from the median of the voters' clocks that disagree with it. It returns 0
// if there are none, or if a majority of the voters agree with it.
func (p *peerClocks) skew(v *raftView) time.Duration {
	agreeing := 0
	var others []int64
	for _, id := range v.config.Voters {
		switch wall, known := p.read(v, uint64(id)); {
		case !known:
		case disagree(wall, v.wall):
			others = append(others, wall)
		default:
			agreeing++
		}
	}
	if len(others) == 0 || agreeing > len(v.config.Voters)/2 {
		return 0
	}
	slices.Sort(others)
	return millis(v.wall - others[len(others)/2])
}

// millis converts ms to a duration, which holds at most 292 years.
func millis(ms int64) time.Duration {
	const most = math.MaxInt64 / int64(time.Millisecond)
	return time.Duration(min(max(ms, -most), most)) * time.Millisecond
}

// checkClock makes a leader with a wrong clock transfer leadership to a node with a correct one [4.5]. The log does not
// need that, but the leader also runs the bridges, which compare times with other brokers.
//
// This is the weakest reason to hand over. So the successor must have no known fault, and must not be the previous
// leader, which may have given up for a fault that only it can see.
func (l *leader) checkClock() {
	status := l.clock.judge.status
	triedRecently := l.pacing.skewSeenAt != 0 && l.now < l.pacing.skewSeenAt+skewRetryEvery
	if status.Skew == 0 || status.Disputed || triedRecently {
		return
	}
	l.pacing.skewSeenAt = l.now
	l.transfer(func(c candidate) bool { return l.stays(c.id) && c.handicap == noHandicap && c.id != l.predecessor })
}

// seemsRight reports whether a node's clock is known to fit the majority's. Any other node would have to pass the
// leadership on again.
func (l *logClock) seemsRight(v *raftView, id uint64) bool {
	wall, known := l.peers.read(v, id)
	return known && !l.span.excludes(wall)
}

// ClusterTime converts a reading of this process's clock to the time of the majority's clocks. It returns t itself if
// that is about right, or if no majority has been heard yet. Use it for every time that is stored, or compared with a
// stored one. It does not block.
func (s *steps) ClusterTime(t time.Time) time.Time {
	origin := s.status.Load().Clock.origin
	at := origin + t.Sub(s.began).Milliseconds()
	if origin == 0 || !disagree(at, t.UnixMilli()) {
		return t
	}
	return time.UnixMilli(at)
}
