package replica

import (
	"log/slog"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// trueMillis is the true time when a clockRig starts, and dayMillis is a typical error.
const (
	trueMillis = 1_800_000_000_000
	dayMillis  = 86_400_000
)

// clockRig is the clock of node 1, and what it has heard. All times are errors in ms.
type clockRig struct {
	logClock
	view raftView
}

// newClockRig starts a node whose log ends an hour ago.
func newClockRig(voters int) *clockRig {
	r := &clockRig{view: raftView{self: 1, logger: slog.New(slog.DiscardHandler)}}
	r.view.progress.level = command.Level
	for id := range voters {
		r.view.config.Voters = append(r.view.config.Voters, command.NodeID(id+1))
	}
	r.observe(0, command.EntryHeader{Wall: trueMillis - 3_600_000})
	return r
}

func (r *clockRig) truth() int64 { return trueMillis + r.view.now.Milliseconds() }

// second lets a second pass. The clocks are those of the nodes from 1 on; further nodes are silent.
func (r *clockRig) second(own int64, others ...int64) {
	r.view.now += time.Second
	r.view.wall = r.truth() + own
	for i, wrong := range others {
		r.peers.onNote(r.view.now, uint64(i+2), &peer.Note{Clock: r.truth() + wrong})
	}
	r.timer(&r.view)
}

func (r *clockRig) wantStamp(t *testing.T, wrong int64, unconfirmed bool) {
	t.Helper()
	h, ok := r.nextHeader(&r.view, true)
	if !ok || h.Wall-r.truth() != wrong || h.Unconfirmed != unconfirmed {
		t.Errorf("ok %v, off by %d, unconfirmed %v; want %d, %v", ok, h.Wall-r.truth(), h.Unconfirmed, wrong, unconfirmed)
	}
}

func (r *clockRig) wantNoStamp(t *testing.T) {
	t.Helper()
	if h, ok := r.nextHeader(&r.view, true); ok {
		t.Errorf("an entry is stamped with %+v", h)
	}
}

func TestEntriesGetTheTimeOfTheMajority(t *testing.T) {
	for name, c := range map[string]struct {
		voters      int
		clocks      []int64
		wrong       int64
		unconfirmed bool
	}{
		"all agree":             {3, []int64{0, 1, -1}, 0, false},
		"own a little ahead":    {3, []int64{4000, 0, 0}, 1000, false},
		"own ahead":             {3, []int64{dayMillis, 0, 0}, 0, false},
		"own behind":            {3, []int64{-dayMillis, 0, 0}, 0, false},
		"two of three agree":    {3, []int64{0, 0}, 0, false},
		"one of two is ahead":   {3, []int64{dayMillis, 0}, 0, true},
		"one of two is behind":  {3, []int64{0, -dayMillis}, -3_600_000, true},
		"two of five are ahead": {5, []int64{dayMillis, dayMillis, 0, 0, 0}, 0, false},
		"two of three known":    {5, []int64{dayMillis, dayMillis, 0}, 0, true},
		"learners do not count": {1, []int64{0, dayMillis, dayMillis}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newClockRig(c.voters)
			for range 2 { // the time goes on in every case
				r.second(c.clocks[0], c.clocks[1:]...)
				r.wantStamp(t, c.wrong, c.unconfirmed)
			}
		})
	}
}

func TestNoEntryIsStampedBeforeAMajorityIsHeard(t *testing.T) {
	r := newClockRig(5)
	r.second(dayMillis, dayMillis)
	r.wantNoStamp(t)
}

func TestLastReadingOfASilentNodeDecidesForAnHour(t *testing.T) {
	r := newClockRig(3)
	r.second(0, 0, 0)
	r.second(0, -dayMillis)
	r.wantStamp(t, 0, false)
	r.view.now += readingLifetime
	r.second(0, -dayMillis)
	r.wantStamp(t, 0, true)
}

func TestSuspendedClusterWaitsForNewReadings(t *testing.T) {
	r := newClockRig(3)
	r.second(0, 0, 0)
	r.second(dayMillis)
	r.wantNoStamp(t)
	r.second(dayMillis, dayMillis)
	r.wantStamp(t, dayMillis, true)
}

func TestJumpOfASingleNodesClockIsUnconfirmed(t *testing.T) {
	r := newClockRig(1)
	r.second(0)
	r.wantStamp(t, 0, false)
	r.second(dayMillis)
	r.wantStamp(t, dayMillis, true)
	r.second(0)
	r.wantStamp(t, dayMillis-1000, true)
	r.second(0)
	if wall, _ := r.times(&r.view); wall != r.wall+1000 {
		t.Errorf("timers have advanced by %d ms in a second", wall-r.wall)
	}
	if got := r.judge.status.LogAhead; got != 24*time.Hour-2*time.Second {
		t.Errorf("the log is reported to be %v ahead", got)
	}
}

func TestOlderFeatureLevelHasNoUnconfirmedTimes(t *testing.T) {
	r := newClockRig(3)
	r.view.progress.level = command.Level5
	r.second(dayMillis, 0)
	r.wantStamp(t, 0, false)
}

func TestEveryNodeJudgesItsClock(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		clocks   []int64
		skew     time.Duration
		disputed bool
	}{
		"another is wrong": {[]int64{0, dayMillis, 0}, 0, false},
		"ahead":            {[]int64{dayMillis, 0, 0}, day, false},
		"behind":           {[]int64{-dayMillis, 0, 0}, -day, false},
		"one against one":  {[]int64{0, dayMillis}, -day, true},
		"alone":            {[]int64{dayMillis}, 0, false},
	} {
		r := newClockRig(3)
		r.second(c.clocks[0], c.clocks[1:]...)
		if got := r.judge.status; got.Skew != 0 {
			t.Errorf("%s: %+v after one reading", name, got)
		}
		r.second(c.clocks[0], c.clocks[1:]...)
		if got := r.judge.status; got.Skew != c.skew || got.Disputed != c.disputed {
			t.Errorf("%s: %+v, want a skew of %v, disputed %v", name, got, c.skew, c.disputed)
		}
	}
}

func TestSuccessorNeedsACorrectClock(t *testing.T) {
	r := newClockRig(3)
	r.second(dayMillis, 0, -dayMillis)
	for id, want := range map[uint64]bool{2: true, 3: false, 4: false} {
		if r.seemsRight(&r.view, id) != want {
			t.Errorf("node %d: %v, want %v", id, !want, want)
		}
	}
}
