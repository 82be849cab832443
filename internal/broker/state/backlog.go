package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// A subscription has three kinds of waiting message. An unread message is at or after the cursor of its priority. A
// returned message is in the set s.returned, typically because a link has given it back or its delay has ended. A
// restricted message was also given back, but excludes some links, because they settled it as undeliverable-here.
// It is in the list s.restricted instead.
//
// mi and di are the slab indexes of a message and of a delivery, which is a message's state in one subscription.
// Returned and restricted messages have a delivery, and unread ones have none. A link is live until it ends. A step
// is the unit in which the work of a log entry is limited, roughly the cost of touching one message.

// backlog keeps the order of the messages that wait in each subscription, taking into account priorities,
// selectors, groups, delays and last values. It finds the next message for a link, and the next message to
// evict.
type backlog struct {
	writer        *writer
	entry         *entry
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	addresses     *addressTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore
	deliveries    *deliveryTable
	pager         *pager
	history       *historian

	maxGroups    int        // limit on the groups that one subscription remembers
	busyMessages int        // how many waiting messages make a group busy
	published    []*address // topics that got messages in this entry
	// lookingAhead has the subscriptions whose turns are unfinished, sorted by ID.
	lookingAhead []*subscription

	dirty dirtyBacklog
}

// dirtyBacklog lists what the current entry has changed in backlog, for flush to write.
type dirtyBacklog struct {
	groups []groupRef
}

// has reports whether a message of the subscription's address belongs to s, whether it is waiting, delayed or
// held by a link. It is false for a message that was purged from s. In a topic it is also false if s has
// consumed or skipped the message, or if the selector of s rejects it.
func (bl *backlog) has(s *subscription, mi uint32) bool {
	seq := bl.store.messages.At(mi).seq
	if s.isQueue() {
		return !bl.deliveries.purged(s, seq, mi)
	}
	if di := bl.deliveries.of(s, mi); di != 0 {
		d := bl.deliveries.records.At(di)
		return d.phase != phaseSkipped && (d.link != 0 || d.gen == s.purgeGen)
	}
	pr := s.priority(seq)
	return seq >= max(pr.cursor, pr.purgeTo) && bl.store.selects(s, mi)
}

// isRestricted reports whether a delivery excludes any live link. As a side effect, it drops the delivery's
// exclusions of links that have ended.
func (bl *backlog) isRestricted(s *subscription, di uint32) bool {
	e, ok := bl.deliveries.excluded[di]
	if !ok {
		return false
	}
	if pruneExclusions(s, &e) {
		bl.deliveries.keepExclusions(di, e)
	}
	return e.n > 0
}

// reinsert makes a returned message wait again at its original position: in s.restricted if it excludes links,
// and otherwise in s.returned.
func (bl *backlog) reinsert(s *subscription, di uint32) {
	d := bl.deliveries.records.At(di)
	seq := bl.store.messages.At(d.message).seq
	_, ok := bl.deliveries.excluded[di]
	// If the list is full, dispatcher.requeue normally dead-letters the message before it gets here. A queue that
	// is its own dead-letter queue cannot do that. It keeps the message and drops the exclusions, so at worst a
	// link gets a message again that it has refused.
	if ok && len(s.restricted) >= maxRestricted {
		bl.deliveries.dropExclusions(di)
		ok = false
	}
	if ok {
		bl.deliveries.setPhase(s, di, phaseRestricted)
	} else {
		bl.pushReturned(s, seq, di)
	}
	bl.store.rearm(d.message)
	bl.offer(s, seq, d.message)
	bl.subscriptions.requestDispatch(s)
}

// exclude records that l, which holds the delivery, must not get it again. If maxExcluded other live links are
// already excluded, it returns false, and the caller must dead-letter the message. A queue that is its own
// dead-letter queue has nowhere to move the message, so there exclude drops the oldest exclusion and returns
// true.
func (bl *backlog) exclude(l *link, di uint32) bool {
	e := bl.deliveries.excluded[di]
	if l.ended || e.has(l.id) {
		return true
	}
	pruneExclusions(l.sub, &e)
	if e.n == maxExcluded {
		if !bl.addresses.isOwnDLQ(l.sub.address) {
			return false
		}
		copy(e.link[:], e.link[1:]) // drop the oldest exclusion
		e.n--
	}
	e.link[e.n] = l.id
	e.n++
	bl.deliveries.keepExclusions(di, e)
	return true
}

// forgetExclusions drops the exclusions of ended links from the restricted messages of s. A message that has no
// exclusions left moves to s.returned.
func (bl *backlog) forgetExclusions(s *subscription) {
	bl.entry.steps += len(s.restricted) / passedPerStep // scanning the list costs a fraction of a step per element
	for _, p := range slices.Clone(s.restricted) {
		if !pruneExclusions(s, &p.excluded) {
			continue
		}
		di := bl.deliveries.of(s, bl.pager.find(s.address, p.seq))
		bl.deliveries.keepExclusions(di, p.excluded)
		if p.excluded.n > 0 {
			bl.deliveries.setPhase(s, di, phaseRestricted)
		} else {
			bl.pushReturned(s, p.seq, di)
		}
	}
	bl.subscriptions.requestDispatch(s)
}

// detachWaiting takes a message that no link holds out of the backlog of s, and drops its delivery if it has
// one. The message stays stored until the caller calls unref.
func (bl *backlog) detachWaiting(s *subscription, mi uint32) {
	di, seq := bl.deliveries.of(s, mi), bl.store.messages.At(mi).seq
	if di == 0 {
		if seq >= s.priority(seq).cursor {
			bl.take(s, seq, mi)
			bl.subscriptions.markPosition(s)
		}
		return
	}
	// A purged or delayed message is in neither s.returned nor s.restricted.
	d := bl.deliveries.records.At(di)
	purged := d.gen != s.purgeGen
	if !purged && !d.phase.isSetAside() {
		bl.take(s, seq, mi)
	}
	bl.dropDelivery(s, di)
	if purged && len(s.purgedReturns) > 0 && bl.cluster.has(command.EmptiedPurgesEnd) {
		bl.endEmptiedPurges(s)
	}
}

// endEmptiedPurges forgets the purged sets of s whose messages have all left, and the job if it has nothing else to do.
// Neither is stored, so a node that restarts would not have them.
func (bl *backlog) endEmptiedPurges(s *subscription) {
	for at := len(s.purgedReturns) - 1; at >= 0; at-- {
		if _, ok := bl.nextPurged(s, &s.purgedReturns[at]); !ok {
			s.purgedReturns = slices.Delete(s.purgedReturns, at, at+1)
		}
	}
	if !s.needsCleanup() {
		bl.subscriptions.endCleanup(s)
		bl.subscriptions.requestDispatch(s) // eviction by size has waited for the purge
	}
}

// nextPurged returns the delivery of the first message in a purged set; ok is false if the set is empty. It
// drops the stale entries before that message. This costs no steps, because all nodes must count the same and a
// restarted node has no stale entries.
func (bl *backlog) nextPurged(s *subscription, purged *purgedSet) (di uint32, ok bool) {
	for {
		seq, ok := purged.numbers.First()
		if !ok {
			return 0, false
		}
		if di = bl.returnedDelivery(s, seq, purged.gen); di != 0 {
			return di, true
		}
		purged.numbers.Remove(seq)
	}
}

// returnedDelivery returns the delivery of a message that was returned in purge generation gen and has not been
// dispatched since, and otherwise 0.
func (bl *backlog) returnedDelivery(s *subscription, seq uint64, gen uint32) uint32 {
	if !bl.deliveries.exists(s, seq) || s.delayed.Has(seq) {
		return 0
	}
	di := bl.deliveries.of(s, bl.pager.find(s.address, seq))
	d := bl.deliveries.records.At(di)
	skipped := d.phase == phaseSkipped && bl.cluster.has(command.SkippedAreNotReturned)
	if d.link != 0 || d.gen != gen || d.phase.isSetAside() || skipped {
		return 0
	}
	return di
}

// skipIfAhead makes the cursor of s pass over a topic's message that s no longer needs but other subscriptions
// do. If the cursor has yet to reach the message, it adds a skip marker, which is a delivery in
// phaseSkipped. Without the marker, s would deliver the message later.
func (bl *backlog) skipIfAhead(s *subscription, mi uint32) {
	if seq := bl.store.messages.At(mi).seq; !s.deleting && seq >= s.priority(seq).cursor &&
		bl.deliveries.of(s, mi) == 0 {
		bl.deliveries.addSkipMarker(s, mi)
	}
}

// firstWaiting returns the sequence number of the first waiting message that is not restricted. The caller must have
// called skipTaken, so that the cursor of the highest priority with unread messages points at an unread message and
// not at a gap.
func (bl *backlog) firstWaiting(s *subscription) (seq uint64, ok bool) {
	seq, ok = bl.firstReturned(s)
	for at := range s.priorities {
		if s.unreadIn(at) > 0 {
			if cursor := s.priorities[at].cursor; !ok || seqnum.Order(cursor) < seqnum.Order(seq) {
				seq, ok = cursor, true
			}
			break
		}
	}
	return seq, ok
}

// take stops a message from waiting. For an unread message, it advances the cursor, or counts a gap ahead of
// the cursor. Any other is removed from s.restricted or s.returned.
func (bl *backlog) take(s *subscription, seq uint64, mi uint32) {
	if s.groups != nil {
		s.groups.unowned.Remove(seq)
		bl.removeFromTurns(s, seq, mi)
	}
	di := bl.deliveries.of(s, mi)
	if di == 0 {
		switch pr := s.priority(seq); {
		case seq == pr.cursor:
			pr.cursor++
		case seq > pr.cursor:
			pr.taken++
			if seq < pr.purgeTo && bl.cluster.has(command.PurgedGapsCountOnce) {
				pr.purgedGaps++
			}
		default:
			panic("state: took a message that is before the cursor and has no delivery")
		}
		return
	}
	d := bl.deliveries.records.At(di)
	if !d.phase.isWaiting() || !d.isListed(s) {
		panic("state: took a returned message that was not waiting")
	}
	from, code := d.phase, s.waitsAs(seq, bl.store.groupCode(mi))
	bl.deliveries.setPhase(s, di, phaseMoving)
	if from == phaseDue && s.groups != nil {
		bl.unindexRetry(s, seq, code)
	}
	if from != phaseRestricted {
		bl.noteStaleLevel4(s, seq)
	}
}

// activeLink returns the active link of an exclusive subscription. Only that link gets
// messages, and the others are standby links. The active link is the one that got the last message or, if that has
// ended, the oldest live link. The result is nil if there is no such link or it has no credit. It is also nil while
// another link holds deliveries, which must be settled or returned first to keep the order (rule C11 in
// internal/rules.md).
func (s *subscription) activeLink() *link {
	byID := func(l *link, id uint64) int { return cmp.Compare(l.id, id) }
	at, live := slices.BinarySearchFunc(s.links, s.lastLink, byID)
	if !live {
		at = 0
	}
	if len(s.links) == 0 || s.inFlight != uint64(s.links[at].held) || !s.links[at].ready() {
		return nil
	}
	return s.links[at]
}

// releaseStandbyGroups frees up to budget message groups that standby links own, so that the active link can
// take them, and returns how many it freed. This keeps the order within each group, because activeLink finds a
// link only if no standby link holds a delivery.
func (bl *backlog) releaseStandbyGroups(s *subscription, budget int) (used int) {
	active := s.activeLink()
	if active == nil || !bl.cluster.standbyHasGroups(s, active) {
		return 0
	}
	for _, id := range sortedKeys(s.groups.byID) {
		if g := s.groups.byID[id]; used < budget && g.owner != active.id && bl.links.isLive(g.owner) {
			bl.takeFromOwner(s, g)
			used++
		}
	}
	return used
}
