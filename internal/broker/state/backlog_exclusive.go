package state

import "slices"

// sole is the place among the ready links of the one that gets all: who got the last message, and when that has ended,
// of the others the one that attached first. It is -1 where that one has no allowance, or another still holds
// something: that comes back first, or never (C11).
func (s *subscription) sole() int {
	byID := func(l *link, id uint64) int { return compare(l.id, id) }
	at, lives := slices.BinarySearchFunc(s.links, s.turn, byID)
	if !lives {
		at = 0
	}
	if len(s.links) == 0 || s.inFlight != uint64(s.links[at].held) {
		return -1
	}
	if ready, found := slices.BinarySearchFunc(s.ready, s.links[at].id, byID); found {
		return ready
	}
	return -1
}

// releaseStandbyGroups frees up to budget groups of standby links for the active link, and returns how many. Links that
// stand by hold nothing, so the order within each group is safe.
func (bl *backlog) releaseStandbyGroups(s *subscription, budget int) (used int) {
	at := s.sole()
	if at < 0 || !bl.cluster.standbyHasGroups(s, s.ready[at]) {
		return 0
	}
	for _, id := range sortedKeys(s.groups.of) {
		if g := s.groups.of[id]; used < budget && g.link != s.ready[at].id && bl.links.lives(g.link) {
			bl.forgetGroup(s, g)
			used++
		}
	}
	return used
}
