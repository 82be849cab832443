package state

import "github.com/oncemq/oncemq/internal/broker/command"

// civilTime is the log's civil time [4.5]. It never goes back but by SetTime.
type civilTime struct {
	now int64 // ms since 1970
	// sets counts the SetTimes. A stamp by a leader that hadn't applied the last of them
	// doesn't count: it would bring the former time back.
	sets uint64
	// shift is what all SetTimes together have taken away: now + shift never jumps by
	// them. Retention is measured in that, so that what is kept for a day is kept for a
	// day, however civil time is set meanwhile.
	shift int64

	last  TimeSet
	dirty bool // last
}

// TimeSet is what is kept of the last SetTime, for people.
type TimeSet struct {
	// Index is the entry's, 0: there was none. From and To are civil times in ms.
	Index    uint64
	From, To int64
	Node     command.NodeID // that it was asked of
	By       string
}

// stamp takes an entry's civil time.
func (t *civilTime) stamp(h command.EntryHeader) {
	if h.Sets == t.sets {
		t.now = max(t.now, h.Civil)
	}
}

// kept is the time that retention is measured in.
func (t *civilTime) kept() int64 { return t.now + t.shift }

// due is the civil time at which a moment of kept comes.
func (t *civilTime) due(kept int64) int64 {
	if kept == Never {
		return Never
	}
	return kept - t.shift
}

// in is the moment of a message that comes so many ms from now: the negative of one of kept, since SetTime must neither
// stretch nor shorten what counts from a message's coming. One that its sender named is in civil time, which people set
// right.
func (t *civilTime) in(ms int64) int64 { return -(t.kept() + ms) }

// when is the civil time of a message's moment, unless SetTime moves it.
func (t *civilTime) when(moment int64) int64 {
	if moment < 0 {
		return t.due(-moment)
	}
	return moment
}

// sooner says that of two moments of messages a comes before b.
func (t *civilTime) sooner(a, b int64) bool { return t.when(a) < t.when(b) }

// reached says that a message's moment has come.
func (t *civilTime) reached(moment int64) bool { return t.when(moment) <= t.now }

// Lasting is the time that retention, a ttl and a delay are measured in, in ms: civil time without the jumps of
// SetTime.
func (m *Machine) Lasting() int64 { return m.cluster.civil.kept() }

// TimeSet is the last SetTime.
func (m *Machine) TimeSet() TimeSet { return m.cluster.civil.last }

// Stamp is what the next leader's stamps begin from: times that are not lower, and the
// number of SetTimes.
func (m *Machine) Stamp() command.EntryHeader {
	return command.EntryHeader{Civil: m.cluster.civil.now, Running: m.cluster.running, Sets: m.cluster.civil.sets}
}

func (cl *clusterState) checkSetTime(c *command.SetTime, p *plan) checkResult {
	switch {
	case c.Civil <= 0 || c.Civil >= command.MaxCivil:
		return p.refuse(refusal(command.CondNotAllowed,
			"the cluster's time can't be %d ms since 1970: it must be after 1970 and before the year 9999", c.Civil))
	case len(c.By) > command.MaxBy:
		return p.refuse(refusal(command.CondNotAllowed, "the name has %d bytes; the limit is %d", len(c.By), command.MaxBy))
	}
	return proceed
}

func (cl *clusterState) flushTimeSet() {
	t := &cl.civil
	if !t.dirty {
		return
	}
	t.dirty = false
	v := putUint(cl.writer.valueBuf[:0], t.last.Index)
	v = putInt(putInt(v, t.last.From), t.last.To)
	cl.writer.valueBuf = putString(putUint(v, uint64(t.last.Node)), t.last.By)
	cl.writer.keyBuf = appendKey(cl.writer.keyBuf[:0], cl.writer.group, keyTimeSet)
	cl.writer.put(cl.writer.keyBuf, cl.writer.valueBuf)
}

func (m *loader) timeSet(v *fields) {
	m.cluster.civil.last = TimeSet{
		Index: v.uint(), From: v.int(), To: v.int(), Node: command.NodeID(v.uint()), By: v.string(),
	}
}

// advance moves both clocks to the times of an entry.
func (cl *clusterState) advance(h command.EntryHeader) {
	cl.civil.stamp(h)
	cl.running = max(cl.running, h.Running)
}

// setTime sets the wall-clock time, as node has asked in the entry at index, and returns the time before.
func (cl *clusterState) setTime(c *command.SetTime, index uint64, node command.NodeID) int64 {
	t := &cl.civil
	from := t.now
	t.shift += from - c.Civil
	t.now = c.Civil
	t.sets++
	t.last, t.dirty = TimeSet{Index: index, From: from, To: c.Civil, Node: node, By: c.By}, true
	return from
}
