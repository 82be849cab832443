package state

import (
	"cmp"
	"slices"
)

// activeLink returns the index in s.ready of the one link that receives from an exclusive subscription. That is
// the link that got the last message or, if it has ended, the oldest live link. The result is -1 if that link
// has no credit, or if another link still holds deliveries, which must be settled or returned first to keep the
// order (C11).
func (s *subscription) activeLink() int {
	byID := func(l *link, id uint64) int { return cmp.Compare(l.id, id) }
	at, lives := slices.BinarySearchFunc(s.links, s.lastLink, byID)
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

// releaseStandbyGroups frees up to budget groups that standby links own, so that the active link can take them,
// and returns how many it freed. Standby links hold no deliveries, so the order within each group is safe.
func (bl *backlog) releaseStandbyGroups(s *subscription, budget int) (used int) {
	at := s.activeLink()
	if at < 0 || !bl.cluster.standbyHasGroups(s, s.ready[at]) {
		return 0
	}
	for _, id := range sortedKeys(s.groups.byID) {
		if g := s.groups.byID[id]; used < budget && g.owner != s.ready[at].id && bl.links.isLive(g.owner) {
			bl.forgetGroup(s, g)
			used++
		}
	}
	return used
}
