package state

// With on-dead-letter=hold, a grouped message that would become a dead letter is put on hold instead (rule C34 in
// internal/rules.md). That is a back-off without a timer, which only an operator ends. The manual calls such a
// message held, but here that word is for the deliveries of a link.
//
// From then on its delivery locks the group until it leaves the subscription, even while it waits for a consumer. It is
// dispatched as if it had no group. So neither a higher priority nor an earlier number can pass it, and a corrected
// copy at the end of the queue is still the first of its group. di is the slab index of a delivery.

// hold puts a delivery on hold. No link may hold it, and its group must be serial or locked.
func (bl *backlog) hold(s *subscription, di uint32) {
	d := bl.deliveries.records.At(di)
	msg := bl.store.messages.At(d.message)
	d.flags |= deliveryHeld
	d.retry, d.timed = false, false
	bl.deliveries.setPhase(s, di, phaseOnHold)
	bl.lockGroup(s, di)
	bl.deliveries.mark(di)
	if s.isQueue() { // in a topic, the timer is that of all subscriptions
		bl.store.forgetTimer(msg)
		bl.store.forgetValue(d.message)
		msg.size &^= flagOutdated
		bl.store.markMessage(s.address, d.message)
	}
}

// release makes a delivery that is on hold wait for a consumer, with all attempts of a new message.
func (bl *backlog) release(s *subscription, di uint32) {
	d := bl.deliveries.records.At(di)
	d.failures = 0
	bl.noteHoldUp(s, d, 0)
	bl.deliveries.mark(di)
	bl.reinsert(s, di)
}

// endHold makes a delivery an ordinary one again, if it was put on hold. It must not be waiting. The caller then lets
// it leave its group and its phase.
func (bl *backlog) endHold(s *subscription, di uint32) {
	d := bl.deliveries.records.At(di)
	if !d.wasHeld() {
		return
	}
	d.flags &^= deliveryHeld
	if !s.unreachable() {
		bl.noteHoldUp(s, d, 0)
		bl.store.rearm(d.message)
	}
}

// waitsAs returns the group code under which the waiting message seq is dispatched. code is its own.
func (s *subscription) waitsAs(seq uint64, code uint32) uint32 {
	if s.retries.isReleased(seq) {
		return 0
	}
	return code
}

// isOnHold reports whether a message is in r.onHold. r may be nil.
func (r *retries) isOnHold(seq uint64) bool { return r != nil && r.onHold.Has(seq) }

// isReleased reports whether a message is in r.released. r may be nil.
func (r *retries) isReleased(seq uint64) bool { return r != nil && r.released.Has(seq) }

// countOnHold returns the size of r.onHold. r may be nil.
func (r *retries) countOnHold() uint64 {
	if r == nil {
		return 0
	}
	return r.onHold.Len()
}

// countReleased returns the size of r.released. r may be nil.
func (r *retries) countReleased() uint64 {
	if r == nil {
		return 0
	}
	return r.released.Len()
}
