package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// An address with when-full=ring or when-full=dead-letter accepts messages beyond its limit, and evicts old
// ones at the end of each log entry, after dispatch. A subscription stays in subscriptionTable.toDispatch for as
// long as it is over its limit.
//
// Two kinds of message can be evicted. An unread message was never delivered: it is at or after the cursor that
// the subscription keeps for its priority. An idle message has a delivery record but no link: a consumer has
// given it back, or it is delayed or in back-off. mi is the slab index of a message, and 0 means none. A step
// is the unit in which the work of a log entry is limited, roughly the cost of touching one message.

// overLimit reports whether s must evict a message. Messages that links hold are never evicted, and from
// feature level 3 on they are not counted. The same goes for the number of those that are on hold, or wait after it.
// The limit on bytes never evicts the last message.
func (bl *backlog) overLimit(s *subscription) bool {
	a := s.address
	if (s.isQueue() && a.topic) || !bl.policies.evicts(a) {
		return false
	}
	n, bytes := s.waiting()+s.delayed.Len()-s.retries.countReleased(), s.bytes()-s.heldBytes
	switch {
	case !bl.cluster.has(command.EvictsDelayedNotHeld):
		n, bytes = s.sizeLevel2()
	case a.sweep != nil: // a job is applying changed policies, and may remove enough messages
		return false
	case s.purging() || s.discarding() || len(s.purgedReturns) > 0:
		// The count of bytes still includes purged messages, so the limit on bytes is suspended.
		bytes = 0
	}
	r := bl.policies.rulesOf(a)
	tooMany := r.maxMessages != 0 && n > r.maxMessages
	tooLarge := r.maxBytes != 0 && n > 1 && bytes > r.maxBytes
	return tooMany || tooLarge
}

// victim returns the message to evict, which is the oldest one of the lowest priority. It returns 0 if there is
// none, or if the budget of steps runs out first.
func (bl *backlog) victim(s *subscription, budget int) (mi uint32, steps int) {
	if !bl.cluster.has(command.EvictsDelayedNotHeld) {
		return bl.victimLevel2(s, budget)
	}
	seq, ok := s.idleVictim()
	unread, steps, done := bl.unreadVictim(s, budget)
	switch {
	case !done || (!ok && unread == 0):
		return 0, steps
	case !ok || (unread != 0 && seqnum.Compare(seqnum.EvictionKey(unread), seqnum.EvictionKey(seq)) < 0):
		seq = unread
	}
	return bl.pager.find(s.address, seq), steps
}

// unreadVictim returns the sequence number of the oldest unread message of the lowest priority, or 0 if there
// is none. It advances that priority's cursor past messages that are already taken or gone. done is false if
// the budget ran out first.
func (bl *backlog) unreadVictim(s *subscription, budget int) (seq uint64, steps int, done bool) {
	for at := len(s.priorities) - 1; at >= 0; at-- {
		if s.unreadIn(at) != 0 {
			skipped, done := bl.skipTakenIn(s, at, budget*passedPerStep)
			if !done {
				return 0, max(skipped/passedPerStep, budget), false
			}
			return s.priorities[at].cursor, skipped / passedPerStep, true
		}
	}
	return 0, 0, true
}

// idleVictim returns the sequence number of the oldest idle message of the lowest priority.
func (s *subscription) idleVictim() (seq uint64, ok bool) {
	for _, next := range slices.Backward(s.address.nextSeq) {
		seq = next
		first, ok := s.returned.FirstLike(next)
		for ok && s.retries.isReleased(first) {
			first = s.returned.After(first)
			ok = first != 0 && seqnum.ComparePriority(first, next) == 0
		}
		if ok {
			seq = first
		}
		if first, ok := s.delayed.FirstLike(next); ok {
			seq = min(seq, first)
		}
		at, _ := slices.BinarySearchFunc(s.restricted, seqnum.FirstOf(next), restrictedMessage.compare)
		if at < len(s.restricted) && s.restricted[at].compare(seq) < 0 {
			seq = s.restricted[at].seq
		}
		if seq != next {
			return seq, true
		}
	}
	return 0, false
}

// removeWaiting removes a message that no link holds from s, and frees it unless another subscription has it.
func (bl *backlog) removeWaiting(s *subscription, mi uint32) {
	bl.detachWaiting(s, mi)
	bl.unref(s, mi)
}
