package state

import (
	"iter"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// This file finds the age of a subscription: the time for which its oldest unconsumed message has been due (rule C29 in
// internal/rules.md). It reads nothing from disk.

// maxAged limits the messages that an ageSearch examines in each list and priority. Only delayed messages can make it
// examine more than a few, because the others are in the order of their age.
const maxAged = 256

// ageSearch looks for the oldest message of s. now is the wall-clock time in ms, and oldest is in seconds.
type ageSearch struct {
	view   *View
	s      *subscription
	now    int64
	oldest uint64
	found  bool
}

// dueAge returns the age of s in seconds. ok is false if no message is due. delays is that of its address.
func (v *View) dueAge(s *subscription, delays delayIndex, now int64) (seconds uint64, ok bool) {
	if s.address.depth == 0 {
		return 0, false
	}
	x := ageSearch{view: v, s: s, now: now}
	for at, next := range s.address.nextSeq {
		visitSet(s.returned, next, x.visit)
		visitSet(s.retrying, next, x.visit)
		x.visitUnread(at, 0, delays)
	}
	x.visitTaken(func(uint32) bool { return true })
	return x.oldest, x.found
}

// pausedFor returns the age of the oldest due message that has reached s during the pause x, which may be nil.
func (v *View) pausedFor(s *subscription, x *pause, delays delayIndex, now int64) (seconds uint64, ok bool) {
	if x == nil {
		return 0, false
	}
	search := ageSearch{view: v, s: s, now: now}
	for at, next := range s.address.nextSeq {
		from := seqnum.FirstOf(next)
		for _, seq := range x.nextSeq {
			if seqnum.ComparePriority(seq, next) == 0 {
				from = seq
			}
		}
		visitSetFrom(s.returned, from, search.visit)
		search.visitUnread(at, from, delays)
	}
	return search.oldest, search.found
}

// visitUnread visits what unread yields, for as long as an older message can follow.
func (x *ageSearch) visitUnread(at int, from uint64, delays delayIndex) {
	left := min(x.s.unreadIn(at), maxAged)
	for seq := range x.unread(at, from, delays) {
		if left--; !x.visit(seq) || left == 0 {
			break
		}
	}
}

// visitSet visits the messages of a set that have the same priority as the number like, until visit is false.
func visitSet(set seqnum.Set, like uint64, visit func(seq uint64) bool) {
	visitSetFrom(set, seqnum.FirstOf(like), visit)
}

// visitSetFrom is like visitSet, but leaves out the numbers below from.
func visitSetFrom(set seqnum.Set, from uint64, visit func(seq uint64) bool) {
	seq, ok := set.FirstLike(from)
	advance := func(after uint64) {
		seq = set.After(after)
		ok = seq != 0 && seqnum.ComparePriority(seq, from) == 0
	}
	if ok && seq < from {
		advance(from - 1)
	}
	for left := maxAged; ok && left > 0 && visit(seq); left-- {
		advance(seq)
	}
}

// unread yields the messages that are due and that s has yet to reach, in its priority with the index at. It
// starts at the number from, at the earliest.
func (x *ageSearch) unread(at int, from uint64, delays delayIndex) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		st, s, a := x.view.store, x.s, x.s.address
		if s.unreadIn(at) == 0 {
			return
		}
		seq, end := max(s.priorities[at].cursor, s.priorities[at].purgeTo, from), a.nextSeq[at]
		for ; seq < end; seq += chunkSize - seq%chunkSize {
			if seq = delays.readyFrom(a.nextStored(seq, end)); seq == 0 || seq >= end {
				return
			}
			ch := st.chunks.At(st.chunk(a, seq>>chunkBits))
			unread := ch.present &^ ch.delivered &^ (1<<placeOf(seq) - 1)
			if a.topic {
				if sh := st.shareOf(ch, s.slot); sh != nil {
					unread &^= sh.delivered
				}
			}
			for next := range ch.each(unread) {
				if (a.notDue == nil || !a.notDue.Has(next)) && !yield(next) {
					return
				}
			}
		}
	}
}

// visitTaken visits the restricted messages, and those that links hold if counts is true for their slab indexes. It
// goes through all of a link's deliveries, because a retry puts an old message after younger ones.
func (x *ageSearch) visitTaken(counts func(mi uint32) bool) {
	visitHeld := func(l *link) {
		for di := l.first; di != 0; di = x.view.deliveries.records.At(di).next {
			if mi := x.view.deliveries.records.At(di).message; counts(mi) {
				x.visitResident(mi)
			}
		}
	}
	for i := range x.s.restricted {
		x.visit(x.s.restricted[i].seq)
	}
	for _, l := range x.s.links {
		visitHeld(l)
	}
	if prepared := x.view.links.byID[x.s.id|holdingLinkBit]; prepared != nil {
		visitHeld(prepared)
	}
}

// ageOf returns the age of one message in seconds, without counting it.
func (x *ageSearch) ageOf(seq uint64) uint64 {
	one := ageSearch{view: x.view, s: x.s, now: x.now}
	one.visit(seq)
	return one.oldest
}

// groupOf returns the ID of a message's group. That is 0 if it has none, or is paged out.
func (x *ageSearch) groupOf(seq uint64) (id uint32, isResident bool) {
	st := x.view.store
	if mi := st.residentIn(st.chunks.At(st.chunk(x.s.address, seq>>chunkBits)), seq); mi != 0 {
		return st.groupCode(mi) >> 1, true
	}
	return 0, false
}

// visit counts a message that is due. It reports whether one that has arrived later can still be the oldest.
func (x *ageSearch) visit(seq uint64) bool {
	st := x.view.store
	ch := st.chunks.At(st.chunk(x.s.address, seq>>chunkBits))
	if mi := st.residentIn(ch, seq); mi != 0 {
		return x.visitResident(mi)
	}
	run := placeOf(seq) / arrivalRun
	x.found = true
	if ch.due.has(seq) {
		x.oldest = max(x.oldest, x.view.cluster.age(ch.since[run], x.now))
	}
	return x.view.cluster.age(ch.arrived[run], x.now) > x.oldest
}

// visitResident is like visit, for the message with the slab index mi.
func (x *ageSearch) visitResident(mi uint32) bool {
	x.found = true
	stored := x.view.cluster.age(x.view.store.messages.At(mi).arrival.second(), x.now)
	if stored > x.oldest {
		x.oldest = max(x.oldest, x.view.cluster.age(x.view.store.dueSince(mi), x.now))
	}
	return stored > x.oldest
}

// workable counts the messages of s that consumers hold, and those that a new consumer could take. It can be too high
// while all consumers are busy, because a message's group is looked up only when a consumer asks for more.
func (v problemFinder) workable(s *subscription) uint64 {
	var held uint64
	idle := false
	for _, l := range s.links {
		held += uint64(l.held)
		idle = idle || (l.ready() && l.filter == nil)
	}
	switch {
	case s.waiting() == 0, s.paused(), v.policies.exclusive(s) && len(s.links) > 0:
		return held
	case v.policies.atInFlightLimit(s), v.subscriptions.atRateLimit(s) && len(s.links) > 0:
		return held
	case idle: // it would have taken any other message
		return held + uint64(len(s.restricted))
	}
	var blocked uint64
	if s.groups != nil {
		blocked = s.groups.blocked
	}
	return held + s.waiting() - min(s.waiting(), blocked)
}
