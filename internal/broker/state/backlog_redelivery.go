package state

// redelivery is for how long a message stays away behind a failed attempt. Times are ms.
type redelivery struct {
	delay      uint64 // behind the first, 0: not at all
	multiplier uint64 // hundredths, by which it grows with each further one
	most       uint64 // 0: no bound but maxAway
	jitter     uint64 // percent
}

// maxAway bounds every delay, in ms.
const maxAway = 366 * 24 * 3_600_000

// after is the delay behind so many failures. The jitter comes from the seed: all nodes must find the same [4.3].
func (r *redelivery) after(failures uint32, seed uint64) int64 {
	most := uint64(maxAway)
	if r.most != 0 {
		most = min(most, r.most)
	}
	ms := r.delay
	for ; failures > 1 && r.multiplier > 100 && ms > 0 && ms < most; failures-- {
		ms = max(ms*r.multiplier/100, ms+1)
	}
	ms = min(ms, most)
	if r.jitter > 0 {
		seed ^= seed >> 33 // the finalizer of MurmurHash3
		seed *= 0xff51afd7ed558ccd
		seed ^= seed >> 33
		ms = ms*(100-r.jitter)/100 + ms*(seed%(2*r.jitter+1))/100
	}
	return int64(ms)
}

// away is for how many ms a message that has failed doesn't come back, 0: it does at once.
func (bl *backlog) away(s *subscription, d *delivery) int64 {
	r := &bl.policies.rulesOf(s.address).redelivery
	if r.delay == 0 || d.failures == 0 {
		return 0
	}
	return r.after(d.failures, bl.store.messages.at(d.message).seq<<8+uint64(d.failures))
}

// putAside starts a back-off of ms for a returned message. It is delayed, and then waits in its old position.
func (bl *backlog) putAside(s *subscription, di uint32, ms int64) {
	d := bl.store.deliveries.at(di)
	d.flags |= deliveryDelayed
	d.gen = s.purgeGen
	s.delayed++
	bl.noteIdle(s, bl.store.messages.at(d.message).seq)
	at := bl.cluster.civil.in(ms)
	if bl.cluster.coversAllStates() {
		bl.store.backOffUntil(s, di, at)
		bl.addresses.touch(s) // it counts against a ring's limit again
		return
	}
	// Before level 3 all subscriptions shared the message's timer, and waited for the longest back-off.
	if due := bl.store.due(d.message); due != 0 && bl.cluster.civil.sooner(at, due) {
		at = due
	}
	bl.store.setDue(d.message, at)
	bl.store.markMessage(s.address, d.message)
}

// shortenBackoff ends a back-off earlier if the present rules, counted from the moment since, say so.
func (bl *backlog) shortenBackoff(s *subscription, di uint32, since int64) {
	d := bl.store.deliveries.at(di)
	until := bl.store.lifetimeOf(d.message).due
	if t := bl.store.backoffs[di]; t != 0 {
		until = bl.store.timers.at(t).at
	}
	if at := since - bl.away(s, d); bl.cluster.civil.sooner(at, until) { // relative moments are negative
		bl.store.backOffUntil(s, di, at)
	}
}

// storedBackoff is the bit of a delivery record's flags that says that the end of its back-off follows.
const storedBackoff = 1 << 3
