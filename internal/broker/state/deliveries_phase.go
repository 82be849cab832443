package state

import "slices"

// A delivery is always in one phase, which decides in which lists of its subscription it is. setPhase alone changes
// both. A message that fails once and then succeeds goes this way:
//
//	out → moving → backingOff → due → moving → out → moving
//
// A purge or a deletion empties the lists at once, and leaves the phases as they are. Such a delivery is in no list.

// phase says where a delivery is. It is not stored, but follows from the stored fields.
type phase uint8

const (
	phaseMoving     phase = iota // between two phases, within one log entry; or left to a deletion's job
	phaseOut                     // a link holds it
	phaseReturned                // it waits for a link, in subscription.returned
	phaseDue                     // the same, as a retry that shares time with first attempts (dispatcher_share.go)
	phaseRestricted              // it waits for a link that it does not exclude, in subscription.restricted
	phaseSkipped                 // it is a skip marker: the subscription's cursor must pass over the message
	phaseDelayed                 // it waits for the time that its sender has named
	phaseBackingOff              // it waits for the time of its next attempt
	phaseDying                   // it is a dead letter that waits for disk space
	phaseOnHold                  // it waits for an operator (backlog_hold.go)
)

// isWaiting reports whether a link can take a delivery in this phase.
func (p phase) isWaiting() bool { return p == phaseReturned || p == phaseDue || p == phaseRestricted }

// isSetAside reports whether a delivery in this phase waits for a time or an operator.
func (p phase) isSetAside() bool { return p >= phaseDelayed }

// waitingPhase returns the phase in which d waits for a link, if it has those exclusions.
func (d *delivery) waitingPhase(e exclusions) phase {
	switch {
	case e.n > 0:
		return phaseRestricted
	case d.retry:
		return phaseDue
	}
	return phaseReturned
}

// pausingPhase returns the phase in which d waits for a time.
func (d *delivery) pausingPhase() phase {
	switch {
	case d.death != 0:
		return phaseDying
	case d.attempt > 0:
		return phaseBackingOff
	}
	return phaseDelayed
}

// setPhase moves the delivery with the slab index di from the lists of its phase to those of another. The caller has
// set its counters, and keeps its timer, its link and its group.
func (dl *deliveryTable) setPhase(s *subscription, di uint32, to phase) {
	d := dl.records.At(di)
	seq := dl.store.messages.At(d.message).seq
	dl.unlist(s, seq, d)
	d.phase = to
	if to.isWaiting() || to.isSetAside() {
		d.gen = s.purgeGen
	}
	var excluded exclusions
	if to == phaseRestricted {
		excluded = dl.excluded[di]
	}
	dl.list(s, seq, d, excluded)
}

// list adds the delivery of the message seq to the lists of its phase. Only setPhase and Load call it.
func (dl *deliveryTable) list(s *subscription, seq uint64, d *delivery, excluded exclusions) {
	if d.phase == phaseSkipped {
		s.address.skipMarkers++
	}
	if !d.isListed(s) {
		return
	}
	if d.isFailing() {
		s.ensureRetries().failing.Add(seq)
	} else {
		s.retries.forgetFailing(seq)
	}
	switch d.phase {
	case phaseReturned, phaseDue:
		dl.listReturned(s, seq, d)
	case phaseRestricted:
		s.restricted = slices.Insert(s.restricted, s.restrictedIndex(seq), restrictedMessage{seq, excluded})
	case phaseBackingOff:
		s.delayed.Add(seq)
		s.retrying.Add(seq)
		if d.failures > 0 && !d.timed {
			s.retries.afterFailure.Add(seq)
		}
	case phaseOnHold:
		s.retries.onHold.Add(seq)
	default:
		s.delayed.Add(seq)
	}
}

func (dl *deliveryTable) listReturned(s *subscription, seq uint64, d *delivery) {
	if d.wasHeld() {
		s.retries.released.Add(seq)
	}
	switch {
	case d.phase == phaseDue:
		s.retries.due.Add(seq)
		s.retries.line.Add(dueRetry{seq, d.dueSince, s.waitsAs(seq, dl.store.groupOf(s.address, seq))})
		dl.totals.dueRetries++
	case d.attempt >= d.count+2:
		s.ensureRetries().bounced.Add(seq)
		s.retries.others.Add(seq)
	case s.retries != nil:
		s.retries.others.Add(seq)
	}
	s.returned.Add(seq)
}

// unlist undoes list. A failing message stays in retries.failing, because a link may take it next.
func (dl *deliveryTable) unlist(s *subscription, seq uint64, d *delivery) {
	if d.phase == phaseSkipped {
		s.address.skipMarkers--
	}
	if !d.isListed(s) {
		return
	}
	switch d.phase {
	case phaseReturned, phaseDue:
		dl.unlistReturned(s, seq, d)
	case phaseRestricted:
		at := s.restrictedIndex(seq)
		s.restricted = slices.Delete(s.restricted, at, at+1)
	case phaseOnHold:
		s.retries.onHold.Remove(seq)
	default:
		s.delayed.Remove(seq)
		if s.retrying.Remove(seq) && s.retries != nil {
			s.retries.afterFailure.Remove(seq)
		}
	}
}

func (dl *deliveryTable) unlistReturned(s *subscription, seq uint64, d *delivery) {
	s.returned.Remove(seq)
	r := s.retries
	if r == nil {
		return
	}
	if dl.policies.holdsForBounced(s) {
		dl.subscriptions.requestDispatch(s)
	}
	r.released.Remove(seq)
	r.others.Remove(seq)
	r.bounced.Remove(seq)
	if r.due.Remove(seq) {
		r.line.Remove(dueRetry{seq: seq, since: d.dueSince})
		dl.totals.dueRetries--
	}
}

// isListed reports whether d, a delivery of s, belongs in any of its lists.
func (d *delivery) isListed(s *subscription) bool {
	return (d.phase.isWaiting() || d.phase.isSetAside()) && d.gen == s.purgeGen && !s.unreachable()
}

// restrictedIndex returns the index at which the message seq is in s.restricted, or belongs there.
func (s *subscription) restrictedIndex(seq uint64) int {
	at, _ := slices.BinarySearchFunc(s.restricted, seq, restrictedMessage.compare)
	return at
}
