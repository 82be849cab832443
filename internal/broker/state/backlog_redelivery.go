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
func (m *Machine) away(s *subscription, d *delivery) int64 {
	r := &m.rulesOf(s.address).redelivery
	if r.delay == 0 || d.failures == 0 {
		return 0
	}
	return r.after(d.failures, m.messages.at(d.message).seq<<8+uint64(d.failures))
}

// putAside starts a back-off of ms for a returned message. It is delayed, and then waits in its old position.
func (m *Machine) putAside(s *subscription, di uint32, ms int64) {
	d := m.deliveries.at(di)
	d.flags |= deliveryDelayed
	d.gen = s.purgeGen
	s.delayed++
	m.noteIdle(s, m.messages.at(d.message).seq)
	at := m.civil.in(ms)
	if m.coversAllStates() {
		m.backOffUntil(s, di, at)
		m.touch(s) // it counts against a ring's limit again
		return
	}
	// Before level 3 all subscriptions shared the message's timer, and waited for the longest back-off.
	if due := m.due(d.message); due != 0 && m.civil.sooner(at, due) {
		at = due
	}
	m.setDue(d.message, at)
	m.markMessage(s.address, d.message)
}

// backOffUntil sets the end of a back-off. A queue uses the message's timer. Each subscription of a topic has its own.
func (m *Machine) backOffUntil(s *subscription, di uint32, at int64) {
	mi := m.deliveries.at(di).message
	if s.slot == 0 {
		m.setDue(mi, at)
		m.markMessage(s.address, mi)
		return
	}
	m.forgetBackoff(di)
	m.backoffs[di] = m.addTimer(expiry{at: at, message: mi, delivery: di})
	m.markDelivery(di)
}

// shortenBackoff ends a back-off earlier if the present rules, counted from the moment since, say so.
func (m *Machine) shortenBackoff(s *subscription, di uint32, since int64) {
	d := m.deliveries.at(di)
	until := m.lifetimeOf(d.message).due
	if t := m.backoffs[di]; t != 0 {
		until = m.timers.at(t).at
	}
	if at := since - m.away(s, d); m.civil.sooner(at, until) { // relative moments are negative
		m.backOffUntil(s, di, at)
	}
}

// forgetBackoff removes a delivery's own timer, if it has one.
func (m *Machine) forgetBackoff(di uint32) {
	if t := m.backoffs[di]; t != 0 {
		m.removeTimer(t)
		delete(m.backoffs, di)
	}
}

// storedBackoff is the bit of a delivery record's flags that says that the end of its back-off follows.
const storedBackoff = 1 << 3
