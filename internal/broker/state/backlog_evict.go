package state

import "github.com/oncemq/oncemq/internal/broker/state/seqnum"

// An address with when-full=ring or when-full=dead-letter accepts messages beyond its limit, and evicts old
// ones at the end of each log entry, after dispatch. A subscription stays in addressTable.toDispatch for as
// long as it is over its limit.
//
// Two kinds of message can be evicted. An unread message was never delivered: it is at or after the cursor that
// the subscription keeps for its priority. An idle message has a delivery record but no link: a consumer has
// given it back, or it is delayed or in back-off. mi is the slab index of a message, and 0 means none. A step
// is the unit in which the work of a log entry is limited, roughly the cost of touching one message.
//
// coversAllStates is true from feature level 3 on (legacy.go).

// overLimit reports whether s must evict a message. Messages that links hold are never evicted, and from
// feature level 3 on they are not counted. The limit on bytes never evicts the last message.
func (bl *backlog) overLimit(s *subscription) bool {
	a := s.address
	if s.isQueue() && a.topic || !bl.policies.evicts(a) {
		return false
	}
	n, bytes := s.waiting()+s.delayed, s.bytes()-s.heldBytes
	switch {
	case !bl.cluster.coversAllStates():
		n, bytes = s.sizeLevel2()
	case a.sweep != nil: // a job is applying changed policies, and may remove enough messages
		return false
	case s.purging() || s.discarding() || len(s.purgedReturns) > 0:
		// The count of bytes still includes purged messages, so the limit on bytes is suspended.
		bytes = 0
	}
	r := bl.policies.rulesOf(a)
	return r.maxMessages != 0 && n > r.maxMessages || r.maxBytes != 0 && n > 1 && bytes > r.maxBytes
}

// victim returns the message to evict, which is the oldest one of the lowest priority. It returns 0 if there is
// none, or if the budget of steps runs out first.
func (bl *backlog) victim(s *subscription, budget int) (mi uint32, steps int) {
	if !bl.cluster.coversAllStates() {
		return bl.victimLevel2(s, budget)
	}
	seq, ok := bl.idleVictim(s)
	unread, steps, done := bl.unreadVictim(s, budget)
	switch {
	case !done || !ok && unread == 0:
		return 0, steps
	case !ok || unread != 0 && seqnum.Compare(seqnum.EvictionKey(unread), seqnum.EvictionKey(seq)) < 0:
		seq = unread
	}
	return bl.store.find(s.address, seq), steps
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

// idleVictim returns the sequence number of the first idle message to evict. It drops stale entries from the
// heap.
func (bl *backlog) idleVictim(s *subscription) (seq uint64, ok bool) {
	s.idle.complete(s)
	for {
		key, ok := s.idle.heap.Top()
		if !ok || bl.isIdle(s, seqnum.EvictionKey(key)) {
			return seqnum.EvictionKey(key), ok
		}
		s.idle.heap.Pop()
	}
}

// idleHeap orders a subscription's idle messages for eviction. Removal is lazy, so it may have stale entries.
//
// Work on the heap is never charged as steps. A restarted node rebuilds the heap without the stale entries, so
// it would count fewer steps than the other nodes, and evict different messages within the same budget.
type idleHeap struct {
	heap seqnum.Heap // results of seqnum.EvictionKey
	// all is true once the heap includes the messages that consumers gave back, also those that exclude some
	// links. Until the first eviction, the heap has only the messages that are delayed or in back-off, which
	// are in no other list. Subscriptions that never evict thus avoid a second heap of their returned messages.
	all bool
}

// complete adds the returned messages to the heap, unless it already has them.
func (h *idleHeap) complete(s *subscription) {
	if h.all {
		return
	}
	h.all = true
	for _, seq := range s.returned {
		h.heap.Push(seqnum.EvictionKey(seq))
	}
	for i := range s.restricted {
		h.heap.Push(seqnum.EvictionKey(s.restricted[i].seq))
	}
}

// isIdle reports whether s has a delivery of a message that is returned, delayed or in back-off.
func (bl *backlog) isIdle(s *subscription, seq uint64) bool {
	mi := bl.store.resident(s.address, seq)
	if mi == 0 || bl.store.deliveryOf(s, mi) == 0 {
		return false
	}
	d := bl.store.deliveries.At(bl.store.deliveryOf(s, mi))
	return d.link == 0 && d.gen == s.purgeGen && d.flags&deliverySkipped == 0
}

// noteIdle adds a message to s.idle, and drops the stale entries once they are the majority.
func (bl *backlog) noteIdle(s *subscription, seq uint64) {
	h := &s.idle
	h.heap.Push(seqnum.EvictionKey(seq))
	if len(h.heap) <= 2*(s.numReturned+len(s.restricted)+int(s.delayed))+64 {
		return
	}
	h.heap.Prune(func(key uint64) bool { return !bl.isIdle(s, seqnum.EvictionKey(key)) })
}

// removeWaiting removes a message that no link holds from s, and frees it unless another subscription has it.
func (bl *backlog) removeWaiting(s *subscription, mi uint32) {
	bl.detachWaiting(s, mi)
	bl.unref(s, mi)
}
