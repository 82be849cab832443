package state

import "slices"

// An address with when-full=ring or dead-letter evicts at the end of each entry, after its deliveries. A subscription
// that is over its limit is therefore always among the touched ones.

// overfull reports whether s has to evict a message. Held messages neither count nor go.
func (bl *backlog) overfull(s *subscription) bool {
	a := s.address
	if s.slot == 0 && a.topic || !bl.policies.displaces(a) {
		return false
	}
	n, bytes := s.waiting()+s.delayed, s.bytes()-s.heldBytes
	switch {
	case !bl.cluster.coversAllStates(): // delayed messages did not count, held bytes did, and a topic's bytes did not
		if n, bytes = s.waiting(), a.bytes; a.topic {
			bytes = 0
		}
	case a.sweep != nil: // it may remove enough
		return false
	case s.purging() || s.discarding() || len(s.doomed) > 0: // the bytes still include purged messages
		bytes = 0
	}
	r := bl.policies.rulesOf(a)
	return r.maxMessages != 0 && n > r.maxMessages || r.maxBytes != 0 && n > 1 && bytes > r.maxBytes
}

// victim returns the message to evict: the oldest of the lowest priority. It returns 0 if the budget ran out first.
func (bl *backlog) victim(s *subscription, budget int) (mi uint32, steps int) {
	seq, ok := bl.idleVictim(s)
	for at := len(s.lanes) - 1; at >= 0; at-- {
		if s.freshIn(at) == 0 {
			continue
		}
		skipped, done := bl.skipLane(s, at, budget*passedPerStep)
		steps += skipped / passedPerStep
		if !done {
			return 0, max(steps, budget)
		}
		cursor := s.lanes[at].cursor
		first := order(evictionKey(cursor)) < order(evictionKey(seq))
		if !ok || first || !bl.cluster.coversAllStates() && compareLanes(seq, cursor) != 0 {
			seq, ok = cursor, true
		}
		break
	}
	if !ok {
		return 0, steps
	}
	return bl.store.find(s.address, seq), steps
}

// idleVictim returns the first message to evict among those that have a delivery and are not held. Before level 3 it
// was the returned message that would be delivered next.
func (bl *backlog) idleVictim(s *subscription) (seq uint64, ok bool) {
	if !bl.cluster.coversAllStates() {
		if seq, ok = bl.top(s); len(s.picky) > 0 && (!ok || order(s.picky[0].seq) < order(seq)) {
			return s.picky[0].seq, true
		}
		return seq, ok
	}
	s.idle.complete(s)
	for {
		key, ok := s.idle.keys.top()
		if !ok || bl.isIdle(s, evictionKey(key)) {
			return evictionKey(key), ok
		}
		s.idle.keys.pop()
	}
}

// idleHeap orders for eviction the messages of a subscription that have a delivery and are not held. Removal is lazy.
// It is derived, so work on it costs no steps.
type idleHeap struct {
	keys seqHeap // of evictionKey
	// all says that it has the returned messages too. Until the first eviction it has only the delayed ones, which
	// are in no other list, so that subscriptions that never evict don't pay for it.
	all bool
}

// evictionKey maps a message number to one that orders priorities the other way round. It is its own inverse.
func evictionKey(seq uint64) uint64 { return (order(seq) ^ 15<<laneBits) - order(0) }

// complete adds the returned messages, once.
func (h *idleHeap) complete(s *subscription) {
	if h.all {
		return
	}
	h.all = true
	for _, seq := range s.returned {
		h.keys.push(evictionKey(seq))
	}
	for i := range s.picky {
		h.keys.push(evictionKey(s.picky[i].seq))
	}
}

// isIdle reports whether s has a delivery of a message that is returned, delayed or in back-off.
func (bl *backlog) isIdle(s *subscription, seq uint64) bool {
	mi := bl.store.resident(s.address, seq)
	if mi == 0 || bl.store.deliveryOf(s, mi) == 0 {
		return false
	}
	d := bl.store.deliveries.at(bl.store.deliveryOf(s, mi))
	return d.link == 0 && d.gen == s.purgeGen && d.flags&deliverySkipped == 0
}

// noteIdle adds a message to s.idle, and drops the stale entries once they are the majority.
func (bl *backlog) noteIdle(s *subscription, seq uint64) {
	h := &s.idle
	if h.keys.push(evictionKey(seq)); len(h.keys) <= 2*(s.count+len(s.picky)+int(s.delayed))+64 {
		return
	}
	h.keys = slices.DeleteFunc(h.keys, func(key uint64) bool { return !bl.isIdle(s, evictionKey(key)) })
	slices.SortFunc(h.keys, byOrder) // which makes it a heap
	h.keys = slices.Compact(h.keys)
}

// leave removes a message that is not held from s.
func (bl *backlog) leave(s *subscription, mi uint32) {
	bl.unwait(s, mi)
	bl.finish(s, mi)
}
