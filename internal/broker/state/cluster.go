package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// clusterState holds the cluster's identity, its feature level, its two clocks and the list of skipped entries.
type clusterState struct {
	writer *writer

	id           [16]byte
	timeline     uint16
	bootstrapped bool // ClusterInit has been applied
	level        level
	wall         wallClock
	uptime       int64  // cluster uptime, in ms
	loaded       uint32 // the value of second() at the time of Load
	skips        []Skipped
	newSkips     int // how many at the end of skips are not written yet
}

// uniformAdmission reports whether every message that enters an address follows its rules, wherever the message
// comes from. Below feature level 3, messages from other addresses are simply appended, and some sends bypass
// the limits.
func (cl *clusterState) uniformAdmission() bool { return cl.since(command.Level3) }

// standbyHasGroups reports whether a standby link of an exclusive subscription still owns groups from before
// the subscription became exclusive. Below feature level 3 this is ignored, so their messages wait for as long
// as the link stands by.
func (cl *clusterState) standbyHasGroups(s *subscription, active *link) bool {
	return s.groups != nil && cl.since(command.Level3) &&
		slices.ContainsFunc(s.links, func(l *link) bool { return l != active && l.groupsOwned > 0 })
}

// setIdentity takes the cluster's ID and timeline from c.
func (cl *clusterState) setIdentity(c *command.ClusterInit) {
	cl.id, cl.timeline, cl.bootstrapped = c.Cluster, c.History, true
}

// queueCost returns the memory cost of an address. It grew at levelAccess, which added traffic counters.
func (cl *clusterState) queueCost() uint64 {
	if cl.level.number >= levelAccess {
		return queueCost + 64
	}
	return queueCost
}

// coversAllStates reports whether operations and limits also act on delayed messages, and policy changes on the
// stored backlog. Below feature level 3, most of them see only waiting messages, and a policy affects only
// later messages.
func (cl *clusterState) coversAllStates() bool { return cl.since(command.Level3) }

// second returns the steady time of the current entry in seconds. Ages are measured in it, so they do not jump
// when the clock is set.
func (cl *clusterState) second() uint32 { return uint32(cl.wall.steady() / 1000) }

// age returns how many seconds have passed since an earlier result of second. now is the current wall-clock
// time in ms, which is needed because the log's clocks advance only with entries.
func (cl *clusterState) age(second uint32, now int64) uint64 {
	present := uint32((cl.wall.steady() + max(0, now-cl.wall.now)) / 1000)
	return uint64(max(0, int32((present-second)<<2)>>2)) // modulo 2^30, like an arrivalTime
}

// arrivalNow returns the arrival time of a message that the current entry stores.
func (cl *clusterState) arrivalNow() arrivalTime {
	b := arrivalTime(cl.second()) & arrivalSeconds
	if cl.since(command.Level4) {
		b |= arrivalStored
	}
	return b
}

// arrived converts an arrival time to ms since 1970. It returns 0 if the time is only an estimate.
func (cl *clusterState) arrived(b arrivalTime) int64 {
	if !b.stored() {
		return 0
	}
	return cl.wall.fromSteady((cl.wall.steady()/1000 - int64(cl.age(b.second(), cl.wall.now))) * 1000)
}

func (cl *clusterState) unsettledFor(l *link, now int64) uint64 {
	if l.first == 0 {
		return 0
	}
	return cl.age(cmp.Or(l.oldestSince, cl.loaded), now)
}
