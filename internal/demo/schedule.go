package demo

import (
	"math/rand/v2"
	"time"
)

// eventKind is what happens to a node.
type eventKind uint8

const (
	killLeader eventKind = iota
	killFollower
	killWorkersNode // kills the node that a worker is connected to
	pauseNode       // SIGSTOP for pauseTime
)

// eventMix is used up before it is shuffled again, so that every part of a run has events of each kind.
var eventMix = [...]eventKind{
	killLeader, killLeader, killLeader, killWorkersNode, killWorkersNode, killFollower,
	pauseNode, pauseNode,
}

// event is one fault that the seed has chosen.
type event struct {
	after time.Duration // the time since the start of the previous event
	kind  eventKind
	pick  int // chooses the follower, worker or node, modulo their number
}

func (e event) fault() string {
	if e.kind == pauseNode {
		return faultFreeze
	}
	return faultKill
}

// schedule is the endless sequence of events for one seed.
type schedule struct {
	rand     *rand.Rand
	low, max time.Duration
	left     []eventKind
}

func newSchedule(seed uint64, low, high time.Duration) *schedule {
	return &schedule{rand: rand.New(rand.NewPCG(seed, 0x6f6e6365)), low: low, max: high}
}

func (s *schedule) next() event {
	if len(s.left) == 0 {
		s.left = append(s.left, eventMix[:]...)
		s.rand.Shuffle(len(s.left), func(i, j int) { s.left[i], s.left[j] = s.left[j], s.left[i] })
	}
	e := event{kind: s.left[0], after: s.low, pick: s.rand.IntN(1 << 20)}
	if s.max > s.low {
		e.after += time.Duration(s.rand.Int64N(int64(s.max - s.low)))
	}
	s.left = s.left[1:]
	return e
}
