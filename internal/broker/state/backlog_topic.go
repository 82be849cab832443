package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/message/forward"
)

// A topic stores each message once, however many subscriptions it has. The message has a reference count: the
// number of subscriptions whose cursor has not reached it, or that have a delivery of it. The count is kept in
// message.refCount. It is not stored, because Load can recompute it.
//
// A subscription that must not get a message ahead of its cursor has a skip marker for it, which is a delivery
// in phaseSkipped. A subscription with a skip marker does not count as a reference.
//
// mi and di are the slab indexes of a message and of a delivery, which is a message's state in one
// subscription. A step is the unit in which the work of a log entry is limited, roughly the cost of touching
// one message.

// publish makes a new message pending for the subscriptions that are awake. It visits only those that must skip the
// message. It returns false if all subscriptions ignore the sending client; the message has then been dropped.
func (bl *backlog) publish(a *address, mi uint32, in *incoming) bool {
	left := a.liveSubs
	*bl.store.messages.At(mi).refCount() += uint32(a.liveSubs - a.parked.Len())
	a.publishedBytes += uint64(bl.store.messages.At(mi).size & sizeMask)
	if !a.published {
		a.published = true
		bl.published = append(bl.published, a)
	}
	if in.only != nil {
		for _, s := range bl.audience(a, mi) {
			if s != in.only && !s.deleting && !s.parked() {
				bl.skip(s, mi)
			}
		}
	}
	if in.from == nil {
		return true
	}
	for _, s := range slices.Clone(a.noLocal) {
		if s.ignores(in.from) {
			left--
			bl.skip(s, mi)
		}
	}
	return left > 0
}

// ignores reports whether s, a no-local subscription, ignores messages from that client.
func (s *subscription) ignores(from *clientKey) bool {
	return !s.deleting && s.key.principal == from.principal && s.key.container == from.container
}

// wants reports whether a would keep a message from that client. It predicts the result of publish.
func (a *address) wants(from *clientKey) bool {
	left := a.liveSubs
	for _, s := range a.noLocal {
		if s.ignores(from) {
			left--
		}
	}
	return !a.topic || left > 0
}

// dispatchPublished requests dispatch for the subscriptions that must react to this entry's messages: those
// with a ready link, a selector or a limit that evicts.
func (bl *backlog) dispatchPublished() {
	for _, a := range bl.published {
		a.published = false
		if bl.policies.evicts(a) {
			for _, s := range a.awake {
				bl.subscriptions.requestDispatch(s)
			}
			continue
		}
		for s := range a.alert.From(0) {
			if s.filter != nil || len(s.ready) > 0 {
				bl.subscriptions.requestDispatch(s)
			}
		}
	}
	bl.published = resetList(bl.published)
}

// skip excludes a newly published message from s. If the cursor is not at the message, it leaves a skip marker.
// It drops the message if no other subscription refers to it.
func (bl *backlog) skip(s *subscription, mi uint32) {
	seq := bl.store.messages.At(mi).seq
	bl.entry.steps++
	bl.subscriptions.markPosition(s)
	if pr := s.priority(seq); pr.cursor == seq {
		pr.cursor++
	} else {
		bl.deliveries.addSkipMarker(s, mi)
		pr.taken++
	}
	bl.unref(s, mi)
}

// dropSkipMarker removes the skip marker, if any, of a message that the cursor has passed. mi is 0 if the
// message is gone.
func (bl *backlog) dropSkipMarker(s *subscription, mi uint32) {
	if s.isQueue() || mi == 0 {
		return
	}
	if di := bl.deliveries.of(s, mi); di != 0 && bl.deliveries.records.At(di).phase == phaseSkipped {
		bl.deliveries.drop(s, di)
	}
}

// unref ends the reference from s to a message. A queue's message is dropped at once, and a topic's message
// when no other subscription refers to it.
func (bl *backlog) unref(s *subscription, mi uint32) {
	a := s.address
	if s.isQueue() {
		bl.store.drop(a, mi)
		return
	}
	msg := bl.store.messages.At(mi)
	s.releasedBytes += uint64(msg.size & sizeMask)
	if *msg.refCount()--; *msg.refCount() > 0 {
		bl.skipIfAhead(s, mi)
		return
	}
	bl.dropUnwanted(a, mi)
}

// dropUnwanted drops a topic's message to which no subscription refers, with its skip markers.
func (bl *backlog) dropUnwanted(a *address, mi uint32) {
	var subs []*subscription
	if a.skipMarkers > 0 {
		subs = bl.audience(a, mi)
	}
	for at := 0; a.skipMarkers > 0 && at < len(subs); at++ {
		other := subs[at]
		if di := bl.deliveries.of(other, mi); di != 0 { // only skip markers are left
			bl.deliveries.drop(other, di)
			if other.deleting {
				other.remaining--
				bl.subscriptions.markPosition(other)
			}
		}
	}
	bl.store.drop(a, mi)
}

// discarding reports whether a cursor of a topic's subscription has yet to pass purged messages.
func (s *subscription) discarding() bool {
	return s.ofTopic() && slices.ContainsFunc(s.priorities, func(pr priorityState) bool { return pr.cursor < pr.purgeTo })
}

// needsAdvance reports whether the cursors must advance even without a consumer: to apply the subscription's
// selector to new messages, or to release purged ones.
func (s *subscription) needsAdvance() bool {
	return (s.filter != nil && s.unread() > 0) || s.discarding()
}

// advanceCursors moves a subscription's cursors past its purged messages. If the subscription has a selector,
// the cursors go on to the end: each matching message gets a delivery and waits among the returned messages,
// and the others are released. It stops after about budget steps, and returns the steps used.
func (bl *backlog) advanceCursors(s *subscription, budget int) (used int) {
	for at := range s.priorities {
		pr := &s.priorities[at]
		for pr.cursor < s.address.nextSeq[at] && (s.filter != nil || pr.cursor < pr.purgeTo) {
			if used >= budget {
				return used
			}
			used += bl.advanceOne(s, pr)
		}
		if pr.purgeTo != 0 && pr.cursor >= pr.purgeTo {
			pr.purgeTo = 0
			bl.subscriptions.markPosition(s)
		}
	}
	return used
}

// advanceOne moves a cursor forward by one sequence number, and returns the steps used.
func (bl *backlog) advanceOne(s *subscription, pr *priorityState) (used int) {
	seq := pr.cursor
	pr.cursor++
	bl.subscriptions.markPosition(s)
	bl.entry.headBuf = bl.entry.headBuf[:0]
	mi := bl.pager.find(s.address, seq)
	if seq < pr.purgeTo {
		used = bl.store.weightSteps(mi)
	}
	switch {
	case mi == 0 || bl.deliveries.of(s, mi) != 0:
		bl.dropSkipMarker(s, mi)
		pr.taken--
		pr.purgedGaps -= min(pr.purgedGaps, 1)
	case seq < pr.purgeTo:
		bl.history.recordIfSelected(s, mi, forward.Purged)
		bl.unref(s, mi)
	case !bl.store.matches(s.filter.selector, mi, 0):
		bl.removeFromTurns(s, seq, mi) // an operator may have added the selector since
		bl.unref(s, mi)
	case bl.deliveries.unreadDelayed(s, mi):
		bl.removeFromTurns(s, seq, mi)
		bl.delayFor(s, mi)
	default:
		bl.keepMatch(s, seq, mi)
	}
	return used + 1 + len(bl.entry.headBuf)/headPerStep
}

// keepMatch makes a message that lies before the cursor of s, and that its selector matches, wait in s.
func (bl *backlog) keepMatch(s *subscription, seq uint64, mi uint32) {
	di := bl.deliveries.create(s, mi)
	bl.deliveries.mark(di)
	bl.pushReturned(s, seq, di)
}

// releaseForDeleted drops the reference or skip marker, if any, that a deleted subscription has for a message.
func (bl *backlog) releaseForDeleted(s *subscription, pr *priorityState, mi uint32) {
	bl.entry.steps += 1 + bl.store.weightSteps(mi)
	seq := bl.store.messages.At(mi).seq
	bl.history.recordDeleted(s, mi)
	switch di := bl.deliveries.of(s, mi); {
	case di != 0:
		skipMarker := bl.deliveries.records.At(di).phase == phaseSkipped
		bl.deliveries.drop(s, di)
		s.remaining--
		if !skipMarker {
			bl.unref(s, mi)
		}
	case seq >= pr.cursor:
		s.remaining--
		bl.unref(s, mi)
	}
}

// dropDeliveries drops all deliveries of a message of a deleted topic.
func (bl *backlog) dropDeliveries(a *address, mi uint32) {
	for _, s := range a.subs {
		bl.history.recordDeleted(s, mi)
		if di := bl.deliveries.of(s, mi); di != 0 {
			bl.deliveries.drop(s, di)
		}
		bl.entry.steps++
	}
	*bl.store.messages.At(mi).refCount() = 0
}
