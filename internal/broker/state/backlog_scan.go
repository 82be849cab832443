package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// This file finds the next message for a link that has a selector. The link scans the messages of each priority in
// order, and keeps its position between log entries. A message before that position that becomes available to the
// link, because it returns or its group becomes free, is noted in filter.again.
//
// Where first attempts may pass due retries (dispatcher_share.go), the scan moves the retries to filter.retries.
//
// A queue's link whose selector has a key is parked once it has scanned everything. It then has no position, and
// costs nothing until a message with its key wakes it.
//
// mi is the slab index of a message. A step is the unit in which the work of a log entry is limited, roughly the cost
// of touching one message.

// The most spans in filter.again or filter.retries, and for one group in groups.passed. Beyond that, spans are joined,
// and the messages between them are scanned again too.
const (
	maxAgain  = 1024
	maxPassed = 8
)

// nextMatch returns the first waiting message that l's selector matches and that l may receive, apart from those that
// it leaves to nextRetry. ok is false if there is none or the budget of steps ran out; the next call continues where
// this one stopped.
func (bl *backlog) nextMatch(s *subscription, l *link, budget int) (seq uint64, ok bool, steps int) {
	if !bl.cluster.has(command.IndexedSelectors) {
		return bl.nextMatchLevel4(s, l, budget)
	}
	f := l.filter
	wanted := func(mi uint32) bool { return bl.examine(l, mi) && !bl.deferRetry(l, mi) }
	for at := range f.scan {
		if seq, ok = bl.searchSpans(l, &f.again, at, wanted, &steps, budget); seq != 0 {
			return seq, ok, steps
		}
		to := s.address.nextSeq[at]
		seq, ok = bl.search(l, f.scan[at], to, wanted, &steps, budget)
		if seq != f.scan[at] {
			f.scan[at] = seq
			f.again.DropBefore(seq)
			bl.links.markCredit(l)
		}
		if seq < to {
			return seq, ok, steps
		}
	}
	if len(f.again) > 0 {
		f.again = nil
		bl.links.markCredit(l)
	}
	if len(f.retries) == 0 {
		bl.links.park(l)
	}
	return 0, false, steps
}

// nextRetry returns the first message in filter.retries that l may receive, or 0. It adds to *steps. If they reach
// budget first, it returns the number at which it stopped, and false.
func (bl *backlog) nextRetry(l *link, steps *int, budget int) (seq uint64, ok bool) {
	f := l.filter
	wanted := func(mi uint32) bool { return bl.examine(l, mi) }
	for at := range f.scan {
		if seq, ok = bl.searchSpans(l, &f.retries, at, wanted, steps, budget); seq != 0 {
			return seq, ok
		}
	}
	return 0, false
}

// deferRetry moves a message to filter.retries if it is a due retry, or follows one in its group. It reports whether
// it did. The group remembers the follower too, which becomes a first attempt when the retry has left.
func (bl *backlog) deferRetry(l *link, mi uint32) bool {
	s, seq := l.sub, bl.store.messages.At(mi).seq
	if s.retries.countDue() == 0 || !bl.policies.sharesTime(s) {
		return false
	}
	if !s.retries.isDue(seq) {
		if !s.followsRetry(seq, s.waitsAs(seq, bl.store.groupCode(mi))) {
			return false
		}
		bl.notePassed(s, mi)
	}
	l.filter.retries.Add(seqnum.Span{From: seq, To: seq + 1}, maxAgain)
	bl.links.markCredit(l)
	return true
}

// searchSpans is like search, for the part of spans that l has scanned in the priority with index at. It drops the
// numbers that it has passed, and returns 0 if none of that part is left.
func (bl *backlog) searchSpans(l *link, spans *seqnum.Spans, at int, wanted func(mi uint32) bool, steps *int,
	budget int,
) (seq uint64, found bool) {
	scan := l.filter.scan[at]
	for len(*spans) > 0 && seqnum.Compare((*spans)[0].From, scan) < 0 {
		from := seqnum.Later((*spans)[0].From, seqnum.FirstOf(scan))
		to := seqnum.Later(from, seqnum.Earlier((*spans)[0].To, scan))
		seq, found = bl.search(l, from, to, wanted, steps, budget)
		spans.DropBefore(seq)
		bl.links.markCredit(l)
		if seq < to {
			return seq, found
		}
	}
	return 0, false
}

// search looks for a waiting message that is wanted in [from, to), which lies in one priority. It adds to *steps until
// they reach budget. It returns the number at which it stopped, and whether that is such a message.
func (bl *backlog) search(l *link, from, to uint64, wanted func(mi uint32) bool, steps *int, budget int,
) (seq uint64, found bool) {
	s, a := l.sub, l.sub.address
	key := usableKey(bl.cluster, l.filter.key)
	index := bl.store.openIndex(a, key)
	for seq = a.nextStored(from, to); seq < to && *steps < budget; {
		if index != nil && !index.covers(seq) {
			if bl.totals.memoryStatus() == command.CapacityOK {
				*steps += bl.extendIndex(a, index)
				continue
			}
			index = nil // the messages were accepted without room for an index, so read each one instead
		}
		next, cost := a.nextCandidate(key, seq, to)
		*steps += cost
		if next == to {
			return to, false
		}
		bl.entry.headBuf = bl.entry.headBuf[:0]
		if mi := bl.pager.find(a, next); mi != 0 && bl.deliveries.isWaiting(s, next, mi) && wanted(mi) {
			return next, true
		}
		*steps += 1 + len(bl.entry.headBuf)/headPerStep
		seq = next + 1
	}
	return seq, false
}

// examine reports whether a waiting message may go to l. If only its group prevents that, the group remembers the
// message. A message that any link has settled as undeliverable-here is outside its group.
func (bl *backlog) examine(l *link, mi uint32) bool {
	s := l.sub
	count, outside, ok := bl.openTo(s, l, mi)
	matches := ok && (l.filter.selector == nil || bl.store.matches(l.filter.selector, mi, count))
	if !matches || bl.bypasses(l, mi) {
		return false
	}
	if outside || bl.groupAllows(s, l, mi) {
		return true
	}
	bl.notePassed(s, mi)
	return false
}

// notePassed makes the group of a message remember it, until offerGroups hands it back to the links.
func (bl *backlog) notePassed(s *subscription, mi uint32) {
	id, seq := bl.store.groupCode(mi)>>1, bl.store.messages.At(mi).seq
	passed, known := s.groups.passed[id]
	if !known {
		bl.totals.indexBytes += passedCost
	}
	passed.Add(seqnum.Span{From: seq, To: seq + 1}, maxPassed)
	s.groups.passed[id] = passed
	bl.markGroup(s, s.groups.byID[id])
}

// hasUnscanned reports whether there are messages that l's selector has yet to examine.
func (l *link) hasUnscanned() bool {
	for at, scan := range l.filter.scan {
		if scan < l.sub.address.nextSeq[at] {
			return true
		}
	}
	return len(l.filter.again) > 0 || len(l.filter.retries) > 0
}

// offer evaluates a returned message for the links whose selectors have already scanned past it.
func (bl *backlog) offer(s *subscription, seq uint64, mi uint32) {
	bl.wakeLinks(s, mi)
	for _, l := range s.filtered {
		if l.filter.scan[s.address.priorityIndex(seq)] <= seq {
			continue
		}
		bl.entry.headBuf = bl.entry.headBuf[:0]
		switch {
		case !bl.cluster.has(command.IndexedSelectors):
			bl.offerLevel4(l, seq, mi)
		case bl.examine(l, mi):
			l.filter.again.Add(seqnum.Span{From: seq, To: seq + 1}, maxAgain)
			bl.links.markCredit(l)
		}
		bl.entry.steps += 1 + len(bl.entry.headBuf)/headPerStep
	}
}

// wakeLinks makes the parked links that may match a new or returned message examine it.
func (bl *backlog) wakeLinks(s *subscription, mi uint32) {
	if s.parkedLinks.Len() == 0 {
		return
	}
	var buf [8]*link
	woken := s.parkedLinks.AppendCandidates(buf[:0], bl.store.keyFields(mi))
	slices.SortFunc(woken, func(a, b *link) int { return cmp.Compare(a.id, b.id) })
	seq := bl.store.messages.At(mi).seq
	for _, l := range woken {
		bl.links.wake(l)
		l.filter.again.Add(seqnum.Span{From: seq, To: seq + 1}, maxAgain)
	}
	bl.entry.steps += len(woken)
}

// offerGroups is called when groups have become free, or have lost a due retry. It makes the links with selectors
// return to the messages that they had to pass in those groups, and requests dispatch.
func (bl *backlog) offerGroups(s *subscription, freed ...*group) {
	bl.subscriptions.requestDispatch(s)
	if !bl.cluster.has(command.IndexedSelectors) {
		bl.rescanLevel4(s)
		return
	}
	var passed seqnum.Spans
	for _, g := range freed {
		spans, known := s.groups.passed[g.id]
		if !known {
			continue
		}
		offered, rest := bl.splitOffer(s, g, spans)
		for _, span := range offered {
			passed.Add(span, maxPassed)
		}
		bl.markGroup(s, g)
		if len(rest) > 0 {
			s.groups.passed[g.id] = rest
			continue
		}
		bl.totals.indexBytes -= passedCost
		delete(s.groups.passed, g.id)
		if !s.groups.needsRecord(g) {
			bl.deleteGroupRecord(s, g)
		}
	}
	if len(passed) == 0 {
		return
	}
	for _, l := range s.links {
		if l.filter == nil {
			continue
		}
		bl.links.wake(l)
		for _, span := range passed {
			l.filter.again.Add(span, maxAgain)
		}
		bl.links.markCredit(l)
		bl.entry.steps++
	}
}

// passedOf returns the groups in gs.passed that have that owner, sorted by ID.
func (gs *groups) passedOf(owner uint64) (owned []*group) {
	for _, id := range sortedKeys(gs.passed) {
		if g := gs.byID[id]; g.owner == owner {
			owned = append(owned, g)
		}
	}
	return owned
}

// extendIndex adds the next chunk that has messages to an incomplete index, and returns the steps taken.
func (bl *backlog) extendIndex(a *address, x *keyIndex) (steps int) {
	bl.store.markIndexes(a)
	before := x.Cost()
	first := a.firstStoredFrom(x.end)
	end := (first>>chunkBits + 1) << chunkBits
	for seq := first; seq < end; seq++ {
		if mi := bl.pager.find(a, seq); mi != 0 {
			x.Add(seq, bl.store.keyFields(mi))
			steps += 1 + len(bl.store.keyHead)/headPerStep
		}
	}
	x.end = a.firstStoredFrom(end)
	bl.totals.indexBytes += x.Cost() - before
	return steps
}
