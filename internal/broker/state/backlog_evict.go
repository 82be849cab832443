package state

import "github.com/oncemq/oncemq/internal/broker/state/seqnum"

// An address with when-full=ring or when-full=dead-letter evicts messages at the end of each entry, after
// dispatch. A subscription that is over its limit is therefore always in addressTable.toDispatch.

// overLimit reports whether s must evict a message. Messages that links hold are neither counted nor evicted.
func (bl *backlog) overLimit(s *subscription) bool {
	a := s.address
	if s.isQueue() && a.topic || !bl.policies.evicts(a) {
		return false
	}
	n, bytes := s.waiting()+s.delayed, s.bytes()-s.heldBytes
	switch {
	case !bl.cluster.coversAllStates():
		n, bytes = s.sizeLevel2()
	case a.sweep != nil: // the sweep may remove enough
		return false
	case s.purging() || s.discarding() || len(s.purgedReturns) > 0: // the bytes still include purged messages
		bytes = 0
	}
	r := bl.policies.rulesOf(a)
	return r.maxMessages != 0 && n > r.maxMessages || r.maxBytes != 0 && n > 1 && bytes > r.maxBytes
}

// victim returns the message to evict, which is the oldest one of the lowest priority. It returns 0 if the
// budget runs out first.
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

// unreadVictim returns the oldest unread message of the lowest priority, or 0 if there is none. done is false if the
// budget ran out first.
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

// idleVictim returns the first message to evict among those that have a delivery but no link.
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

// idleHeap orders a subscription's idle messages for eviction. An idle message has a delivery but no link: it
// is returned, delayed or in back-off. Removal is lazy. A restarted node rebuilds the heap without stale
// entries, so work on it must cost no steps.
type idleHeap struct {
	heap seqnum.Heap // results of seqnum.EvictionKey
	// all is true once the heap includes the returned messages. Until the first eviction it has only the
	// delayed ones, which are in no other list. That way, subscriptions that never evict do not pay for it.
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
	if h.heap.Push(seqnum.EvictionKey(seq)); len(h.heap) <= 2*(s.numReturned+len(s.restricted)+int(s.delayed))+64 {
		return
	}
	h.heap.Prune(func(key uint64) bool { return !bl.isIdle(s, seqnum.EvictionKey(key)) })
}

// removeWaiting removes a message that no link holds from s.
func (bl *backlog) removeWaiting(s *subscription, mi uint32) {
	bl.detachWaiting(s, mi)
	bl.unref(s, mi)
}
