package state

// The broker copies messages by itself when it publishes scheduled ones, and when it forwards dead or expired ones.
// There is no send to refuse then, so this work waits while the disks cannot take it. docs/format/state.md gives the
// rules. mi is the slab index of a message.

// forwardRetry is the time in ms between attempts at dispatch while forwards wait.
const forwardRetry = 250

// sharesMessage reports whether another subscription has the message too, so that forwarding it from s frees nothing.
func (am *admission) sharesMessage(s *subscription, mi uint32) bool {
	return s.ofTopic() && am.store.messages.At(mi).delivery > 1
}

// mustKeep reports whether s cannot forward a message now, although a consumer needs that to go on.
func (am *admission) mustKeep(s *subscription, mi uint32) bool {
	return am.totals.consumerAllowance() == 0 && am.sharesMessage(s, mi)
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
