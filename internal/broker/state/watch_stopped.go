package state

import (
	"math"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// This file tells a subscription whose consumers have all stopped from one in which only some messages fail. Work is
// every message that is due, except the failing ones, those that wait in their group for an earlier one, and each
// consumer's oldest delivery, which it may be handling. Failing messages are work too once there are several. It reads
// nothing from disk.

// workSearch looks for the oldest work of a subscription.
type workSearch struct {
	ageSearch
	failing seqnum.Set
	// halted has the IDs of the groups in which the search has met a failing message.
	halted map[uint32]bool
}

// stoppedFor returns the value of Backlog.Stopped. delays is that of the address of s.
func (v problemFinder) stoppedFor(s *subscription, delays delayIndex) uint64 {
	idle := v.idleFor(s)
	if len(s.links) > 0 { // max-rate allows nothing for so long
		idle -= min(idle, uint64(spacingOf(v.policies.limitsOf(s).maxRate).interval/nanosPerSecond))
	}
	if idle == 0 {
		return 0
	}
	x := workSearch{ageSearch{view: v.View, s: s, now: v.now}, s.failing(), map[uint32]bool{}}
	for _, l := range s.links {
		for di := l.first; di != 0; di = v.deliveries.records.At(di).next {
			if d := v.deliveries.records.At(di); di != l.first && !d.isFailing() {
				x.visitResident(d.message)
			}
		}
	}
	x.visitWaiting(delays)
	return min(idle, max(x.oldest, v.secondFailing(s)))
}

// secondFailing returns the age of the second oldest failing message of s, or 0.
func (v problemFinder) secondFailing(s *subscription) uint64 {
	var first, second uint64
	x := ageSearch{view: v.View, s: s, now: v.now}
	for _, next := range s.address.nextSeq {
		visitSet(s.failing(), next, func(seq uint64) bool {
			if s.retries.isOnHold(seq) { // like a dead letter, it has an alert of its own
				return true
			}
			age := x.ageOf(seq)
			first, second = max(first, age), max(second, min(first, age))
			return true
		})
	}
	return second
}

// idleFor returns the seconds since s last consumed a message. A restart forgets that time, so consumers that are
// attached get the benefit of the doubt.
func (v problemFinder) idleFor(s *subscription) uint64 {
	switch {
	case s.outflow.lastConsumed != 0:
		return v.cluster.age(s.outflow.lastConsumed, v.now)
	case len(s.links) > 0 && v.cluster.loaded != 0:
		return v.cluster.age(v.cluster.loaded, v.now)
	}
	return math.MaxUint64
}

// visitWaiting uses the group index as far as it goes, because any number of messages may wait behind one retry.
func (x *workSearch) visitWaiting(delays delayIndex) {
	s, returned := x.s, x.s.returned
	if s.retries != nil {
		returned = s.retries.others
	}
	for at, next := range s.address.nextSeq {
		visitSet(returned, next, x.visitWork)
		from := uint64(0)
		if s.groups != nil && !x.onlyLacksConsumers() { // the index leaves out a group that waits for a retry
			visitSet(s.groups.unowned, next, x.visitWork)
			from = s.groups.scan[at]
		}
		// No consumer has asked for these. If too many are held up by their groups, the next is taken for work.
		left := maxAged
		for seq := range x.unread(at, from, delays) {
			if left == 0 {
				x.visit(seq)
			}
			if left == 0 || !x.visitWork(seq) {
				break
			}
			left--
		}
	}
	if s.groups != nil {
		x.visitGroups(s.groups.orphaned)
		for _, l := range s.links {
			x.visitGroups(l.groups)
		}
	}
}

// visitGroups cannot stop at a young message, because a heap is not sorted.
func (x *workSearch) visitGroups(heaps groupHeaps) {
	left := maxAged
	for _, all := range [][]*group{heaps.attempts.Items, heaps.retries.Items} {
		for _, g := range all[:min(len(all), maxAged)] {
			if x.isHeldUp(g.id) {
				continue
			}
			for _, seq := range g.waiting.numbers[:min(len(g.waiting.numbers), left)] {
				x.visitWork(seq)
				left--
			}
		}
	}
}

// visitWork is like visit, but passes over a message that is no work, or that a stale entry of the group index names.
func (x *workSearch) visitWork(seq uint64) bool {
	if !x.view.backlog.waits(x.s, seq) {
		return true
	}
	group, _ := x.groupOf(seq)
	if !x.failing.Has(seq) {
		return x.isHeldUp(group) || x.visit(seq)
	}
	x.halted[group] = true
	return true
}

// isHeldUp reports whether the waiting messages of a group must let an earlier one finish first, or keep to their
// rate. 0 is no group.
func (x *workSearch) isHeldUp(id uint32) bool {
	if x.isUnderRate(id) {
		return true
	}
	if id == 0 || x.s.groups == nil || !x.view.policies.groupsWait(x.s.address) || x.onlyLacksConsumers() {
		return false
	}
	g := x.s.groups.byID[id]
	return x.halted[id] || g.isHalted() || (g != nil && x.failing.Has(g.first))
}

// isUnderRate reports whether a group has had its last delivery so recently that group-rate sets its speed.
func (x *workSearch) isUnderRate(id uint32) bool {
	return x.s.groups != nil && x.s.groups.byID[id] != nil && x.s.groups.byID[id].hasPace
}

// onlyLacksConsumers reports whether messages wait for a consumer, and not for a failure in their group.
func (x *workSearch) onlyLacksConsumers() bool {
	return len(x.s.links) == 0 && !x.view.policies.serial(x.s.address)
}
