package state

import (
	"slices"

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

	maxGroups int        // that a subscription remembers
	published []*address // topics that got messages in this entry

	dirty dirtyBacklog
}

// dirtyBacklog lists what the current entry has changed in backlog, for flush to write.
type dirtyBacklog struct {
	groups []groupAt
}

// has reports whether a message belongs to s, in any state.
func (bl *backlog) has(s *subscription, mi uint32) bool {
	seq := bl.store.messages.at(mi).seq
	if s.slot == 0 {
		return !bl.store.purged(s, seq, mi)
	}
	if di := bl.store.deliveryOf(s, mi); di != 0 {
		d := bl.store.deliveries.at(di)
		return d.flags&deliverySkipped == 0 && (d.link != 0 || d.gen == s.purgeGen)
	}
	ln := s.lane(seq)
	return seq >= max(ln.cursor, ln.to) && bl.store.selects(s, mi)
}

// isPicky says that some living link must not get the delivery. The wishes of links that
// have ended since it was handed out are forgotten.
func (bl *backlog) isPicky(s *subscription, di uint32) bool {
	e, ok := bl.store.excluded[di]
	if !ok {
		return false
	}
	if prune(s, &e) {
		bl.store.keepExclusions(di, e)
	}
	return e.n > 0
}

// putBack makes a message wait again in its place.
func (bl *backlog) putBack(s *subscription, di uint32) {
	d := bl.store.deliveries.at(di)
	d.gen = s.purgeGen
	seq := bl.store.messages.at(d.message).seq
	wish, ok := bl.store.excluded[di]
	if ok && len(s.picky) >= maxPicky { // in a dead-letter queue the wish is forgotten
		bl.store.dropExclusions(di)
		ok = false
	}
	if ok {
		at, _ := slices.BinarySearchFunc(s.picky, seq, pickyMessage.compare)
		s.picky = slices.Insert(s.picky, at, pickyMessage{seq, wish})
		if s.idle.all {
			bl.noteIdle(s, seq)
		}
	} else {
		bl.putReturned(s, seq)
	}
	bl.store.rearm(d.message)
	bl.offer(s, seq, d.message)
	bl.addresses.touch(s)
}

// exclude keeps a held delivery from l from now on. false: it can't be noted, since
// eight others that live are.
func (bl *backlog) exclude(l *link, di uint32) bool {
	e := bl.store.excluded[di]
	if l.ended || e.has(l.id) {
		return true
	}
	prune(l.sub, &e)
	if e.n == maxExcluded {
		if !bl.addresses.keepsDead(l.sub.address) {
			return false
		}
		copy(e.link[:], e.link[1:]) // a dead-letter queue forgets the oldest
		e.n--
	}
	e.link[e.n] = l.id
	e.n++
	bl.store.keepExclusions(di, e)
	return true
}

// forgetExclusions clears what the picky messages of s know of a link that ended.
func (bl *backlog) forgetExclusions(s *subscription) {
	keep := s.picky[:0]
	for _, p := range s.picky {
		if prune(s, &p.wish) {
			bl.store.keepExclusions(bl.store.deliveryOf(s, bl.store.find(s.address, p.seq)), p.wish)
		}
		if p.wish.n > 0 {
			keep = append(keep, p)
		} else {
			bl.putReturned(s, p.seq)
		}
	}
	bl.entry.steps += len(s.picky) / passedPerStep // less than touching a message
	s.picky = keep
	bl.addresses.touch(s)
}

// unwait takes a message out of those that wait in s: what was given back there loses its delivery, and the cursor may
// pass over it.
func (bl *backlog) unwait(s *subscription, mi uint32) {
	di, seq := bl.store.deliveryOf(s, mi), bl.store.messages.at(mi).seq
	if di == 0 {
		if seq >= s.lane(seq).cursor {
			bl.take(s, seq, mi)
			bl.addresses.markPosition(s)
		}
		return
	}
	if d := bl.store.deliveries.at(di); d.gen == s.purgeGen && d.flags&deliveryDelayed == 0 {
		bl.take(s, seq, mi)
	}
	bl.store.dropDelivery(s, di)
}

// pass marks a message that others have still as one that isn't for s any more, where its cursor is still to come to
// it: it would take it for one that waits.
func (bl *backlog) pass(s *subscription, mi uint32) {
	if seq := bl.store.messages.at(mi).seq; !s.dying && seq >= s.lane(seq).cursor && bl.store.deliveryOf(s, mi) == 0 {
		bl.mark(s, mi)
	}
}

// nextFor is the number of the message that l, which has no selector, would get next: the lowest that waits
// and doesn't exclude it. passed counts those that do. The cursor of the first lane that has one stands on one that
// waits.
func (bl *backlog) nextFor(s *subscription, l *link) (seq uint64, ok bool, passed int) {
	seq, ok = bl.top(s)
	for at := range s.lanes {
		if s.freshIn(at) > 0 {
			if cursor := s.lanes[at].cursor; !ok || order(cursor) < order(seq) || mutant.On(mutant.ReturnedLast) {
				seq, ok = cursor, true
			}
			break
		}
	}
	return s.pickyFor(l, seq, ok)
}

// take takes a message out of those that wait.
func (bl *backlog) take(s *subscription, seq uint64, mi uint32) {
	if bl.store.deliveryOf(s, mi) == 0 {
		switch ln := s.lane(seq); {
		case seq == ln.cursor:
			ln.cursor++
		case seq > ln.cursor:
			ln.taken++
		default:
			panic("state: a message is handed out that doesn't wait")
		}
		return
	}
	if at, found := slices.BinarySearchFunc(s.picky, seq, pickyMessage.compare); found {
		s.picky = slices.Delete(s.picky, at, at+1)
		return
	}
	if top, ok := s.returned.top(); ok && top == seq {
		s.returned.pop()
	}
	if s.count--; s.count < 0 {
		panic("state: a message is handed out that doesn't wait")
	}
}
