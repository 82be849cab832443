package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// The state measures TTLs, delays and the retention of duplicate IDs and outcomes in steady time, and the other
// checkers hold it to that. The checks here hold the steady time and the wall-clock time to the true time (K16).

const (
	// aheadBound is how far an entry's time may be ahead of the true time.
	aheadBound = 1500 * time.Millisecond
	// storeBound is how long faults can keep an entry from every disk. The checker dates an entry by its first write.
	storeBound = 30 * time.Second
	// stallBound is for how long the cluster's time may stand still under a leader, when readings arrive late.
	stallBound = 5500 * time.Millisecond
	// namingBound is how soon every node must have judged its clock.
	namingBound = 10 * time.Second
)

// timeCheck follows the times of the applied entries.
type timeCheck struct {
	stamped map[command.EntryHeader]time.Time // the true time of each entry; nil while the checks are off

	applied uint64
	last    command.EntryHeader
	// steadyOrigin is the latest true time at which the steady time can have been 0.
	steadyOrigin time.Time
	lag          time.Duration // how far the last entry's wall-clock time was behind
	stall        time.Duration // the recent uptime in which the wall-clock time has not advanced
}

func timesOf(h command.EntryHeader) command.EntryHeader {
	return command.EntryHeader{Wall: h.Wall, Uptime: h.Uptime}
}

func marksUnconfirmed(m *state.Machine) bool {
	level, _ := m.Level()
	return command.UnconfirmedTimes.In(level)
}

// stored dates an entry that a node has written. c may be nil.
func (c *wrongClocks) stored(e *wal.Entry) {
	if c == nil || c.stamped == nil || e.Type == confChange {
		return
	}
	if h, _, err := command.DecodeEntry(e.Data); err == nil && c.stamped[timesOf(h)].IsZero() {
		c.stamped[timesOf(h)] = c.w.trueTime()
	}
}

// check checks the times of a state that has applied the entries up to index. c may be nil.
func (c *wrongClocks) check(m *state.Machine, index uint64) {
	if c == nil || index <= c.applied {
		return
	}
	h := timesOf(m.Clocks())
	at := c.stamped[h]
	if at.IsZero() {
		return
	}
	c.lag = at.Sub(time.UnixMilli(h.Wall))
	if -c.lag > aheadBound {
		c.fail("entry %d is %v ahead of the true time", index, -c.lag)
	}
	origin := at.Add(-time.Duration(m.SteadyTime()) * time.Millisecond)
	if early := c.steadyOrigin.Sub(origin); early > storeBound {
		c.fail("with entry %d, TTLs, delays and retention periods end %v early", index, early)
	}
	if origin.After(c.steadyOrigin) && marksUnconfirmed(m) {
		c.steadyOrigin = origin
	}
	if c.applied != 0 {
		c.stall = max(0, c.stall+time.Duration(h.Uptime-c.last.Uptime-(h.Wall-c.last.Wall))*time.Millisecond)
	}
	if c.stall > stallBound {
		c.fail("up to entry %d, the cluster's time has stood still for %v", index, c.stall)
	}
	if m.Clocks().Unconfirmed {
		c.w.count("unconfirmed time")
	}
	c.applied, c.last = index, h
}

// fail reports a violation, and ends the checks, because every later entry would repeat it.
func (c *wrongClocks) fail(format string, args ...any) {
	c.w.fail("K16", format, args...)
	c.stamped = nil
}

// finish checks that the nodes name the wrong clocks, and then corrects those. c may be nil.
func (c *wrongClocks) finish() {
	if c == nil || c.w.fatal != "" {
		return
	}
	w := c.w
	w.runUntil(w.now+namingBound, func() bool { return c.misjudged() == "" })
	if wrong := c.misjudged(); wrong != "" {
		c.fail("%s", wrong)
	}
	if c.allUp() && c.lag > storeBound {
		c.causeEntry()
	}
	if c.allUp() && c.lag > storeBound {
		c.fail("all nodes are back, and the cluster's time is %v behind", c.lag)
	}
	for _, n := range c.minority {
		n.wallOffset = 0 // a promotion may leave a single voter
	}
}

// causeEntry makes the cluster apply an entry that changes nothing. An idle cluster writes none, so its last one may
// be from before the leader heard the clock of the last node that came back.
func (c *wrongClocks) causeEntry() {
	w, answered := c.w, false
	err := w.nodes[0].step.Request(&command.QueuePurge{Name: "missing"}, func(command.Effect, error) { answered = true })
	if err == nil {
		w.runUntil(w.now+time.Second, func() bool { return answered })
	}
}

// misjudged describes a node that has the wrong opinion of its clock, or returns "".
func (c *wrongClocks) misjudged() string {
	for _, n := range c.w.nodes {
		if !n.up || n.lostData || c.w.machine().Removed(command.NodeID(n.id)) {
			continue
		}
		got := n.step.Status().Clock
		if n.wallOffset != 0 && got.Skew == 0 || n.wallOffset == 0 && got.Skew != 0 && (!got.Disputed || c.allUp()) {
			return fmt.Sprintf("n%d's clock is off by %v, and it reports %v", n.id, n.wallOffset, got.Skew)
		}
	}
	return ""
}

func (c *wrongClocks) allUp() bool {
	return !slices.ContainsFunc(c.w.nodes, func(n *node) bool { return !n.up })
}
