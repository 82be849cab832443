package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The broker copies messages by itself when it publishes scheduled ones, and when it forwards dead or expired ones.
// There is no send to refuse then, so this work waits while the disks cannot take it. docs/format/state.md gives the
// rules. mi and di are the slab indexes of a message and of a delivery.

// forwardRetry is the time in ms between attempts at dispatch while forwards wait.
const forwardRetry = 250

// sharesMessage reports whether another subscription has the message too, so that forwarding it from s frees nothing.
func (am *admission) sharesMessage(s *subscription, mi uint32) bool {
	return s.ofTopic() && *am.store.messages.At(mi).refCount() > 1
}

// lacksSpace reports whether forwarding a message from s would make a copy that the disks cannot take now.
func (am *admission) lacksSpace(s *subscription, mi uint32) bool {
	return am.totals.forwardsWait() && am.sharesMessage(s, mi)
}

// expiryWaits reports whether an expired message must stay in s, because the disks cannot take its copy.
func (am *admission) expiryWaits(s *subscription, mi uint32) bool {
	return am.cluster.has(command.DeathsAwaitSpace) && am.lacksSpace(s, mi) && am.forwardsExpired(s.address)
}

// pendingDeath describes a dead letter that stays in its subscription, as a back-off, until the disks can take it. The
// zero value means that the message is not dead. It is one byte, because the size of a delivery must not grow.
type pendingDeath uint8

// newPendingDeath takes an index in pendingReasons, and up to maxDeathRetries retries.
func newPendingDeath(reason, retries uint8) pendingDeath { return pendingDeath(retries<<2 | reason) }

func (p pendingDeath) reason() uint8  { return uint8(p & 3) }
func (p pendingDeath) retries() uint8 { return uint8(p >> 2) }

// pendingReasons are stored by their indexes.
var pendingReasons = []string{1: reasonRejected, 2: reasonLimit, 3: reasonUndeliverable}

// A pending death is tried again after firstDeathRetry ms. Each attempt writes its record, so the pause doubles, up to
// maxDeathRetries times.
const (
	firstDeathRetry = 1000
	maxDeathRetries = 8
	lastDeathRetry  = firstDeathRetry << maxDeathRetries
)

// postponeDeath keeps a dead letter in s, where no consumer gets it again. Its overlay keeps the description.
func (am *admission) postponeDeath(s *subscription, di uint32, reason, description string) {
	d := am.deliveries.records.At(di)
	if d.death != 0 {
		d.death = newPendingDeath(d.death.reason(), min(d.death.retries()+1, maxDeathRetries))
	} else {
		d.death = newPendingDeath(uint8(slices.Index(pendingReasons, reason)), 0)
		am.deliveries.noteLastError(s, di, description)
	}
	am.backlog.startBackoff(s, di, firstDeathRetry<<d.death.retries())
}

// retryDeath makes the dead letter of a pending death, or postpones it again.
func (am *admission) retryDeath(s *subscription, di uint32) {
	d := am.deliveries.records.At(di)
	am.deadLetter(s, di, pendingReasons[d.death.reason()], am.deliveries.lastError(s, d.message))
}

// postponeExpiry takes an expired message, which was waiting in s, out of the way of its consumers. Its own timer
// forwards it once the disks have space.
func (am *admission) postponeExpiry(s *subscription, seq uint64, mi uint32) {
	am.backlog.take(s, seq, mi)
	di := am.deliveries.of(s, mi)
	if di == 0 {
		di = am.deliveries.create(s, mi)
	}
	d := am.deliveries.records.At(di)
	d.attempt++ // a delay before the first attempt would be the sender's
	if d.failures > 0 && am.cluster.has(command.RetriesKeepOrder) {
		d.timed = true // no retry follows, so an exclusive subscription must not wait for one
	}
	am.backlog.startBackoff(s, di, lastDeathRetry)
	am.subscriptions.markPosition(s)
}

// forwardsExpired reports whether a has an expiry address.
func (am *admission) forwardsExpired(a *address) bool {
	return am.policies.rulesOf(a).expiryAddress != ""
}

// timerForwards reports whether a timer in a may pass a message on. An alarm gets the same answer as the timers that it
// stands for, because nodes page out different messages.
func (am *admission) timerForwards(a *address, t *messageTimer) bool {
	return a.isSchedule || (am.forwardsExpired(a) && t.isExpiry(am.store))
}

// wildcardWrites returns the bytes that a topic's wildcard targets write for a message with a head of that size.
func (am *admission) wildcardWrites(topic *address, head int) (bytes uint64) {
	for _, to := range am.addresses.wildcardTargets(topic) {
		if to.liveSubs > 0 {
			bytes += uint64(copyWrites + head)
		}
	}
	return bytes
}
