package state

import "github.com/oncemq/oncemq/internal/broker/command"

// At feature level 7, the subscriptions of topics have an overdraft for their dead and expired messages while forwards
// wait. Once that is used up, they keep such messages, and their consumers may get no further.

// maxOverdraft is how many bytes subscriptions may copy for their consumers while forwards wait. Without it, one bad
// message would stop the consumers that can free the disks.
const maxOverdraft = copyReserve

// consumerAllowance returns how many more bytes subscriptions may copy for their consumers.
func (tt *totals) consumerAllowance() uint64 {
	return max(tt.copyAllowance(), copyReserve) - copyReserve + (maxOverdraft - tt.overdraft)
}

// overdraw counts a subscription's copy while forwards wait.
func (tt *totals) overdraw(writes uint64) { tt.overdraft = min(maxOverdraft, tt.overdraft+writes) }

// renewOverdraft makes the whole overdraft available again, if the disks have space.
func (tt *totals) renewOverdraft() {
	if !tt.forwardsWait() {
		tt.overdraft = 0
	}
}

// checkDeadLetters refuses a transaction whose rejections would copy more bytes than the disks can take.
func (tt *totals) checkDeadLetters(writes int64) *command.Refusal {
	if uint64(writes) <= tt.consumerAllowance() || tt.cluster.has(command.DeathsAwaitSpace) {
		return nil
	}
	// This text is stored, so it can change only with a feature level.
	return refusal(command.CondLimit, "the disks cannot take the dead letters of the rejected messages now: "+
		"consume or purge messages, or add disk space")
}

// mustKeep reports whether s cannot forward a message now, although a consumer needs that to go on.
func (am *admission) mustKeep(s *subscription, mi uint32) bool {
	return am.totals.consumerAllowance() == 0 && am.sharesMessage(s, mi) && !am.cluster.has(command.DeathsAwaitSpace)
}

// mustKeep reports whether the disks cannot take a dead letter for a delivery of s now.
func (dp *dispatcher) mustKeep(s *subscription, di uint32) bool {
	return dp.admission.mustKeep(s, dp.deliveries.records.At(di).message)
}

// blocks reports whether a chosen message has expired, and cannot leave s until the disks have space.
func (dp *dispatcher) blocks(s *subscription, seq uint64) bool {
	mi := dp.pager.find(s.address, seq)
	return mi != 0 && dp.store.expired(mi) && dp.admission.mustKeep(s, mi) && dp.admission.forwardsExpired(s.address)
}
