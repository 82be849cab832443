package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// The state never reads a real clock. It has two clocks, which the leader advances through the header of each log
// entry: the wall clock, and the cluster's uptime, which pauses while the cluster is down. An operator can correct
// the wall clock with the SetTime command.

// wallClock is the wall-clock time according to the log. The leader puts its time in each entry, and the clock
// moves backwards only by SetTime.
//
// It also provides steady time, which advances with the wall clock but does not jump when that is set. Around an
// entry whose time is unconfirmed, it advances with the uptime instead.
type wallClock struct {
	now int64 // ms since 1970
	// sets counts the SetTime commands. Each entry carries the leader's count. If that differs, the leader had
	// not yet applied the latest SetTime, and the entry's time is ignored because it would bring the old time
	// back.
	sets uint64
	// shift is the steady time minus now. Retention periods use steady time, so that a record kept for a day lasts a
	// day however the clock is set in the meantime.
	shift int64
	// unconfirmed is the flag of the last entry whose time counted. A key exists while it is set.
	unconfirmed, unconfirmedStored bool

	last  TimeSet
	dirty bool // last must be written
}

// TimeSet describes the last SetTime command, for display.
type TimeSet struct {
	// Index is that of its entry, or 0 if the time was never set. From and To are wall-clock times in ms.
	Index    uint64
	From, To int64
	Node     command.NodeID // the node that received the request
	By       string         // who asked for it
}

// advance moves the clock forward to an entry's time. elapsed is the uptime since the previous entry, in ms.
func (t *wallClock) advance(h command.EntryHeader, elapsed int64) {
	held := t.now == t.last.To && h.Wall <= t.now // an operator has set the time ahead, and it waits for the clocks
	if h.Sets != t.sets || held {
		return
	}
	step := max(0, h.Wall-t.now)
	t.now += step
	if t.unconfirmed || h.Unconfirmed {
		t.shift += elapsed - step // the step may be a clock's error, or its correction
	}
	t.unconfirmed = h.Unconfirmed
}

// steady returns the steady time in ms.
func (t *wallClock) steady() int64 { return t.now + t.shift }

// fromSteady converts a steady time to wall-clock time.
func (t *wallClock) fromSteady(steady int64) int64 {
	if steady == Never {
		return Never
	}
	return steady - t.shift
}

// after returns the message time that is ms milliseconds from now.
//
// A message time, such as an expiry or a delivery time, has one of two forms. A positive value is a wall-clock
// time that the sender named, so a correction of the clock brings it nearer or pushes it away. A negative value
// is a negated steady time. It is used for durations such as a TTL, which SetTime must neither lengthen nor
// shorten. Zero means that there is no such time.
func (t *wallClock) after(ms int64) int64 { return -(t.steady() + ms) }

// toWall converts a message time to wall-clock time. A later SetTime may change the result.
func (t *wallClock) toWall(at int64) int64 {
	if at < 0 {
		return t.fromSteady(-at)
	}
	return at
}

// sooner reports whether the message time a comes before b.
func (t *wallClock) sooner(a, b int64) bool { return t.toWall(a) < t.toWall(b) }

// reached reports whether a message time has passed.
func (t *wallClock) reached(at int64) bool { return t.toWall(at) <= t.now }

// SteadyTime returns the time in ms in which retention, TTLs and delays are measured: wall-clock time without
// the jumps of SetTime.
func (v *View) SteadyTime() int64 { return v.cluster.wall.steady() }

// TimeSet describes the last SetTime command.
func (v *View) TimeSet() TimeSet { return v.cluster.wall.last }

// Clocks returns the header from which the next leader must continue: the lowest times that it may put in an
// entry, and the number of SetTime commands so far.
func (v *View) Clocks() command.EntryHeader {
	t := &v.cluster.wall
	return command.EntryHeader{Wall: t.now, Uptime: v.cluster.uptime, Sets: t.sets, Unconfirmed: t.unconfirmed}
}

func (cl *clusterState) checkSetTime(c *command.SetTime, p *plan) checkResult {
	switch {
	case c.Wall <= 0 || c.Wall >= command.MaxWall:
		return p.refuse(refusal(command.CondNotAllowed,
			"the cluster's time can't be %d ms since 1970: it must be after 1970 and before the year 9999", c.Wall))
	case len(c.By) > command.MaxBy:
		return p.refuse(refusal(command.CondNotAllowed, "the name has %d bytes; the limit is %d", len(c.By), command.MaxBy))
	}
	return proceed
}

func (cl *clusterState) flushTimeSet() {
	t := &cl.wall
	if !t.dirty {
		return
	}
	t.dirty = false
	v := putUint(cl.writer.valueBuf[:0], t.last.Index)
	v = putInt(putInt(v, t.last.From), t.last.To)
	cl.writer.valueBuf = putString(putUint(v, uint64(t.last.Node)), t.last.By)
	cl.writer.put(cl.writer.key(keys.TimeSet), cl.writer.valueBuf)
}

func (cl *clusterState) flushUnconfirmed() {
	t := &cl.wall
	if t.unconfirmed == t.unconfirmedStored {
		return
	}
	marker := persistence{stored: t.unconfirmedStored, gone: !t.unconfirmed}
	cl.writer.write(&marker, cl.writer.key(keys.UnconfirmedTime), func(dst []byte) []byte { return dst })
	t.unconfirmedStored = t.unconfirmed
}

func (m *loader) timeSet(v *varint.Reader) {
	m.cluster.wall.last = TimeSet{
		Index: v.Uint(), From: v.Int(), To: v.Int(), Node: command.NodeID(v.Uint()), By: v.Text(),
	}
}

// advance moves both clocks to the times of an entry.
func (cl *clusterState) advance(h command.EntryHeader) {
	cl.wall.advance(h, max(0, h.Uptime-cl.uptime))
	cl.uptime = max(cl.uptime, h.Uptime)
}

// setTime sets the wall clock, and returns the previous time. index and node record where the request came
// from.
func (cl *clusterState) setTime(c *command.SetTime, index uint64, node command.NodeID) int64 {
	t := &cl.wall
	from := t.now
	t.shift += from - c.Wall
	t.now = c.Wall
	t.sets++
	t.last, t.dirty = TimeSet{Index: index, From: from, To: c.Wall, Node: node, By: c.By}, true
	return from
}
