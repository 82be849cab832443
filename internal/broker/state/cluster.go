package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// clusterState holds the cluster's identity, its feature level, its two clocks and the list of skipped entries.
type clusterState struct {
	writer *writer

	id       [16]byte
	history  uint16
	founded  bool // ClusterInit was applied
	level    level
	civil    civilTime
	running  int64  // cluster uptime, in ms
	loaded   uint32 // the second of Load
	skips    []Skipped
	newSkips int // how many at the end of skips are not written yet
}

// uniformAdmission reports whether messages that come from another address follow the rules of the one they enter.
// Before level 3 they were appended and nothing more.
func (cl *clusterState) uniformAdmission() bool { return cl.since(command.Level3) }

// standbyHasGroups reports whether a link of an exclusive subscription other than the active one still has groups,
// from before the subscription became exclusive. Before level 3 their messages waited for as long as it stood by.
func (cl *clusterState) standbyHasGroups(s *subscription, active *link) bool {
	return s.groups != nil && cl.since(command.Level3) &&
		slices.ContainsFunc(s.links, func(l *link) bool { return l != active && l.groupsOwned > 0 })
}

// setIdentity takes the cluster's id and timeline from c.
func (cl *clusterState) setIdentity(c *command.ClusterInit) {
	cl.id, cl.history, cl.founded = c.Cluster, c.History, true
}

// queueCost is an address's, which has grown by what is kept for those who watch.
func (cl *clusterState) queueCost() uint64 {
	if cl.level.number >= levelAccess {
		return queueCost + 64
	}
	return queueCost
}

// coversAllStates reports whether operations and limits act on delayed messages and on a stored backlog. Before level
// 3 most of them saw only waiting messages, and a policy only those that came after it.
func (cl *clusterState) coversAllStates() bool { return cl.since(command.Level3) }

// second is the moment of this entry as ages go by it: it doesn't jump when civil time is set.
func (cl *clusterState) second() uint32 { return uint32(cl.civil.kept() / 1000) }

// age is how many seconds ago a second was, at the civil time now in ms. The log's own time stands still while nothing
// happens.
func (cl *clusterState) age(second uint32, now int64) uint64 {
	present := uint32((cl.civil.kept() + max(0, now-cl.civil.now)) / 1000)
	return uint64(max(0, int32((present-second)<<2)>>2)) // modulo 2^30, as in a birth
}

// birthNow is the birth of a message that the current entry stores.
func (cl *clusterState) birthNow() birth {
	b := birth(cl.second()) & birthSeconds
	if cl.since(command.Level4) {
		b |= birthStored
	}
	return b
}

// arrived converts a birth to ms since 1970. It returns 0 for an estimate.
func (cl *clusterState) arrived(b birth) int64 {
	if !b.stored() {
		return 0
	}
	return cl.civil.due((cl.civil.kept()/1000 - int64(cl.age(b.second(), cl.civil.now))) * 1000)
}

func (cl *clusterState) unsettledFor(l *link, now int64) uint64 {
	if l.first == 0 {
		return 0
	}
	return cl.age(cmp.Or(l.since, cl.loaded), now)
}
