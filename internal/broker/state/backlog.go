package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// backlog keeps the order of the messages that wait in each subscription: priorities, selectors, groups, delays and
// last values. It finds the next message for a link and the next one to evict.
type backlog struct {
	writer    *writer
	entry     *entry
	cluster   *clusterState
	totals    *totals
	policies  *policyTable
	addresses *addressTable
	links     *linkTable
	store     *messageStore

	maxGroups int        // limit on the groups that one subscription remembers
	published []*address // topics that got messages in this entry

	dirty dirtyBacklog
}

// dirtyBacklog lists what the current entry has changed in backlog, for flush to write.
type dirtyBacklog struct {
	groups []groupRef
}

// has reports whether a message belongs to s, in any state.
func (bl *backlog) has(s *subscription, mi uint32) bool {
	seq := bl.store.messages.At(mi).seq
	if s.isQueue() {
		return !bl.store.purged(s, seq, mi)
	}
	if di := bl.store.deliveryOf(s, mi); di != 0 {
		d := bl.store.deliveries.At(di)
		return d.flags&deliverySkipped == 0 && (d.link != 0 || d.gen == s.purgeGen)
	}
	pr := s.priority(seq)
	return seq >= max(pr.cursor, pr.purgeTo) && bl.store.selects(s, mi)
}

// isRestricted reports whether some live link has marked the delivery undeliverable-here. It first drops the
// exclusions of links that have ended.
func (bl *backlog) isRestricted(s *subscription, di uint32) bool {
	e, ok := bl.store.excluded[di]
	if !ok {
		return false
	}
	if pruneExclusions(s, &e) {
		bl.store.keepExclusions(di, e)
	}
	return e.n > 0
}

// reinsert makes a returned message wait again at its original position.
func (bl *backlog) reinsert(s *subscription, di uint32) {
	d := bl.store.deliveries.At(di)
	d.gen = s.purgeGen
	seq := bl.store.messages.At(d.message).seq
	excluded, ok := bl.store.excluded[di]
	if ok && len(s.restricted) >= maxRestricted { // the list is full, which only a dead-letter queue allows
		bl.store.dropExclusions(di)
		ok = false
	}
	if ok {
		at, _ := slices.BinarySearchFunc(s.restricted, seq, restrictedMessage.compare)
		s.restricted = slices.Insert(s.restricted, at, restrictedMessage{seq, excluded})
		if s.idle.all {
			bl.noteIdle(s, seq)
		}
	} else {
		bl.pushReturned(s, seq)
	}
	bl.store.rearm(d.message)
	bl.offer(s, seq, d.message)
	bl.addresses.requestDispatch(s)
}

// exclude records that l must not get a held delivery again. It returns false if maxExcluded other live links
// are already excluded.
func (bl *backlog) exclude(l *link, di uint32) bool {
	e := bl.store.excluded[di]
	if l.ended || e.has(l.id) {
		return true
	}
	pruneExclusions(l.sub, &e)
	if e.n == maxExcluded {
		if !bl.addresses.isOwnDLQ(l.sub.address) {
			return false
		}
		copy(e.link[:], e.link[1:]) // a dead-letter queue drops the oldest exclusion instead
		e.n--
	}
	e.link[e.n] = l.id
	e.n++
	bl.store.keepExclusions(di, e)
	return true
}

// forgetExclusions drops the exclusions of ended links from the restricted messages of s.
func (bl *backlog) forgetExclusions(s *subscription) {
	keep := s.restricted[:0]
	for _, p := range s.restricted {
		if pruneExclusions(s, &p.excluded) {
			bl.store.keepExclusions(bl.store.deliveryOf(s, bl.store.find(s.address, p.seq)), p.excluded)
		}
		if p.excluded.n > 0 {
			keep = append(keep, p)
		} else {
			bl.pushReturned(s, p.seq)
		}
	}
	bl.entry.steps += len(s.restricted) / passedPerStep // cheaper than touching a message
	s.restricted = keep
	bl.addresses.requestDispatch(s)
}

// detachWaiting takes a message that no link holds out of the backlog of s. It drops the message's delivery, if
// there is one, and otherwise accounts for it at the cursor.
func (bl *backlog) detachWaiting(s *subscription, mi uint32) {
	di, seq := bl.store.deliveryOf(s, mi), bl.store.messages.At(mi).seq
	if di == 0 {
		if seq >= s.priority(seq).cursor {
			bl.take(s, seq, mi)
			bl.addresses.markPosition(s)
		}
		return
	}
	if d := bl.store.deliveries.At(di); d.gen == s.purgeGen && d.flags&deliveryDelayed == 0 {
		bl.take(s, seq, mi)
	}
	bl.store.dropDelivery(s, di)
}

// markIfAhead adds a skip marker for a message that s is done with but other subscriptions still need. Without
// the marker, the cursor of s would later reach the message and deliver it.
func (bl *backlog) markIfAhead(s *subscription, mi uint32) {
	if seq := bl.store.messages.At(mi).seq; !s.deleting && seq >= s.priority(seq).cursor &&
		bl.store.deliveryOf(s, mi) == 0 {
		bl.addSkipMarker(s, mi)
	}
}

// nextFor returns the number of the next message for l, which has no selector: the first waiting message that
// does not exclude l. passed counts the messages that did exclude it. The caller must have called skipTaken, so
// that the first cursor with unread messages points at one.
func (bl *backlog) nextFor(s *subscription, l *link) (seq uint64, ok bool, passed int) {
	seq, ok = bl.firstReturned(s)
	for at := range s.priorities {
		if s.unreadIn(at) > 0 {
			if cursor := s.priorities[at].cursor; !ok || seqnum.Order(cursor) < seqnum.Order(seq) ||
				mutant.On(mutant.ReturnedLast) {
				seq, ok = cursor, true
			}
			break
		}
	}
	return s.withRestricted(l, seq, ok)
}

// take removes a waiting message from the cursor's range or from the returned messages, wherever it is.
func (bl *backlog) take(s *subscription, seq uint64, mi uint32) {
	if bl.store.deliveryOf(s, mi) == 0 {
		switch pr := s.priority(seq); {
		case seq == pr.cursor:
			pr.cursor++
		case seq > pr.cursor:
			pr.taken++
		default:
			panic("state: a message is handed out that doesn't wait")
		}
		return
	}
	if at, found := slices.BinarySearchFunc(s.restricted, seq, restrictedMessage.compare); found {
		s.restricted = slices.Delete(s.restricted, at, at+1)
		return
	}
	if top, ok := s.returned.Top(); ok && top == seq {
		s.returned.Pop()
	}
	if s.numReturned--; s.numReturned < 0 {
		panic("state: a message is handed out that doesn't wait")
	}
}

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
