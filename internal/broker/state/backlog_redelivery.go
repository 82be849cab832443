package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// After a failed delivery attempt, the retry schedule can make the message wait before it is delivered again. That
// wait is the back-off. di is the slab index of a delivery, which is a message's state in one subscription.

// redelivery holds the back-off settings, which delay a message after a failed attempt. Times are in ms.
type redelivery struct {
	atOnce     uint64 // how many failures are followed by no back-off; only the default's pauses have any
	delay      uint64 // after the next failure; 0 disables back-off
	multiplier uint64 // growth factor for each further failure, in hundredths
	maxDelay   uint64 // upper limit; 0 means maxBackoff
	jitter     uint64 // largest random deviation in either direction, in percent
}

// maxBackoff limits every back-off, in ms.
const maxBackoff = 366 * 24 * 3_600_000

// limit returns the longest back-off in ms, without jitter.
func (r *redelivery) limit() uint64 { return min(cmp.Or(r.maxDelay, maxBackoff), maxBackoff) }

// grow returns the back-off that follows one of ms, without jitter.
func (r *redelivery) grow(ms uint64) uint64 {
	if r.multiplier <= 100 || ms == 0 {
		return ms
	}
	return min(max(ms*r.multiplier/100, ms+1), r.limit())
}

// after returns the back-off in ms after that many failures. The jitter is derived from seed, because all nodes
// must compute the same result.
func (r *redelivery) after(failures uint32, seed uint64) int64 {
	ms := min(r.delay, r.limit())
	for ; failures > 1 && r.grow(ms) != ms; failures-- {
		ms = r.grow(ms)
	}
	if r.jitter > 0 {
		seed ^= seed >> 33 // the finalizer of MurmurHash3
		seed *= 0xff51afd7ed558ccd
		seed ^= seed >> 33
		ms = ms*(100-r.jitter)/100 + ms*(seed%(2*r.jitter+1))/100
	}
	return int64(ms)
}

// backoffDelay returns how many ms a failed delivery must wait before it is delivered again, or 0.
func (bl *backlog) backoffDelay(s *subscription, d *delivery) int64 {
	r := &bl.policies.rulesOf(s.address).redelivery
	if r.delay == 0 || uint64(d.failures) <= r.atOnce {
		return 0
	}
	return r.after(d.failures-uint32(r.atOnce), bl.store.messages.At(d.message).seq<<8+uint64(d.failures))
}

// startBackoff delays a returned message for ms milliseconds. After that it waits at its original position.
func (bl *backlog) startBackoff(s *subscription, di uint32, ms int64) {
	d := bl.deliveries.records.At(di)
	bl.deliveries.setPhase(s, di, d.pausingPhase())
	if d.phase == phaseBackingOff {
		bl.noteHoldUp(s, d, ms)
	}
	bl.reviewLock(s, di)
	at := bl.cluster.wall.after(ms)
	if !bl.cluster.has(command.BackOffPerSubscription) {
		bl.backOffLevel2(s, d.message, at)
		return
	}
	bl.deliveries.backOffUntil(s, di, at)
	if bl.cluster.has(command.EntriesFitMemory) {
		bl.store.rearm(d.message) // it may have expired while it was held, and found no space for a copy
	}
	// a message that no link holds counts against the limit again, and may cause an eviction
	bl.subscriptions.requestDispatch(s)
}

// holdUpMargin is the time in ms that a retry may take once it is due, and its followers may need to catch up.
const holdUpMargin = 5 * 60_000

// noteHoldUp advances s.heldUpUntil, if other messages must wait for a back-off of d that lasts ms.
func (bl *backlog) noteHoldUp(s *subscription, d *delivery, ms int64) {
	if bl.policies.rulesOf(s.address).keepsOrder && bl.isOrdered(s, d.message) {
		s.heldUpUntil = max(s.heldUpUntil, uint32((bl.cluster.uptime+ms+holdUpMargin)/1000))
		bl.subscriptions.markPosition(s)
	}
}

// mayBeHeldUp reports whether a retry or a hold may have kept a message waiting until now. It does not tell one group
// from another, which would need a record for each.
func (bl *backlog) mayBeHeldUp(s *subscription, mi uint32) bool {
	isHeldUp := bl.cluster.uptime/1000 < int64(s.heldUpUntil) || s.retries.countOnHold() > 0
	return isHeldUp && bl.isOrdered(s, mi)
}

func (bl *backlog) isOrdered(s *subscription, mi uint32) bool {
	return bl.store.groupCode(mi) != 0 || bl.policies.exclusive(s)
}

// shortenBackoff applies a changed policy to a running back-off. It recomputes the back-off from since, the time of
// the change, and uses the result if that ends earlier. since is a negated steady time (see wallClock.after).
func (bl *backlog) shortenBackoff(s *subscription, di uint32, since int64) {
	d := bl.deliveries.records.At(di)
	if d.timed {
		return // the consumer has chosen this time, and not the policy
	}
	until := bl.deliveries.backoffEnd(di)
	delay := bl.backoffDelay(s, d)
	// A back-off that began after the change ends at most one delay from now, and must keep its length.
	mayBeLater := !bl.cluster.wall.sooner(bl.cluster.wall.after(delay), until)
	if mayBeLater && bl.cluster.has(command.SweepKeepsLaterBackOffs) {
		return
	}
	if at := since - delay; bl.cluster.wall.sooner(at, until) {
		// since is negated, so subtracting the delay has made it later.
		bl.deliveries.backOffUntil(s, di, at)
	}
}

// dropDelivery deletes a delivery that no link holds, and unlocks its group.
func (bl *backlog) dropDelivery(s *subscription, di uint32) {
	bl.endHold(s, di)
	bl.leaveGroup(s, di)
	bl.deliveries.drop(s, di)
}

// storedBackoff is a bit in the flags of a stored delivery record. It is set if the next field is the time at
// which the back-off ends.
const storedBackoff = 1 << 3
