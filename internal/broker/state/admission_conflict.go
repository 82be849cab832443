package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file makes the dead letter of a conflict, which is a message with a used duplicate ID and another body
// (duplicates_conflict.go), and completes its send if an operator retries it. mi is the slab index of a message.

const conflictDescription = "its duplicate ID was already used with another body; " +
	"if it only repeats that message, a retry does the work twice"

// storeChecked stores a message that is sent to a and is no duplicate, and remembers its ID. It reports whether any
// address keeps the message.
func (am *admission) storeChecked(a *address, s sent, id checkedID, from *clientKey, payer *account) (stays bool) {
	if id.body == conflictBody {
		am.storeConflict(a, s, payer)
	} else if !am.storeSend(a, s, id.inherited.addTo(nil), from, payer) {
		return false
	}
	am.duplicates.rememberID(a, id)
	return true
}

// storeConflict makes one dead letter, whatever routes and subscriptions a has. Its overlay names no first queue, so
// that an inbox does not take it for the first message with its ID after a retry.
func (am *admission) storeConflict(a *address, s sent, payer *account) {
	in := incoming{payer: payer, sentBy: s.commit, part: s.part}
	am.readSent(&in, a, s.message, s.user)
	in.pass(forward.DeadLetter)
	var overlay msgcodec.MapBuilder
	death := am.deliveries.death(a.queue, &delivery{}, forward.ReasonDuplicateID, conflictDescription, 0)
	overlay.List(forward.DeathAnnotation, death.Bytes(), 1)
	in.overlay = overlay.Bytes()
	name := am.addresses.deadLetters(a)
	if !am.canForward(a, name, &in) {
		name = a.defaultDeadLetters()
	}
	am.totals.countDeadLetter(a)
	am.admitFrom(a, am.addresses.queueNamed(name), &in)
	am.addresses.considerDeletion(a) // the send may have created it
}

// unsent returns a message of the queue from as a send, if it is a conflict of to, and to has routes or is a topic.
// Such a message has not passed those yet, so a move to to must complete its send. Routes know its sender only if from
// stamps senders.
func (am *admission) unsent(from, to *address, mi uint32) (s sent, ok bool) {
	if !am.cluster.has(command.BodiesAreCompared) || (!to.topic && !to.routed) {
		return s, false
	}
	deaths := parseDeaths(am.deliveries.overlayOf(from.queue, mi))
	if n := len(deaths); n == 0 || deaths[n-1].reason != forward.ReasonDuplicateID || deaths[n-1].queue != to.name {
		return s, false
	}
	s.message = am.store.head(nil, mi)
	if am.policies.rulesOf(from).stampSender {
		head := msgcodec.SplitHead(s.message)
		s.user = string(head.UserID())
	}
	return s, true
}

// checkUnsent reports whether there are unsent messages at the given positions of from, and no others. It refuses their
// move if nothing would keep one of them.
func (am *admission) checkUnsent(from, to *address, positions []uint64) (only bool, refused *command.Refusal) {
	if to == nil || (!to.topic && !to.routed) || !am.cluster.has(command.BodiesAreCompared) {
		return false, nil
	}
	only = len(positions) > 0
	for _, seq := range positions {
		mi := am.pager.find(from, seq)
		if mi == 0 {
			continue
		}
		s, ok := am.unsent(from, to, mi)
		if !ok {
			only = false
		} else if r := am.missedRoute(to, s); r != nil {
			return false, refuseSuspended(r)
		} else if !am.addresses.wanted(to, s, &clientKey{}) {
			return false, refusal(command.CondNotFound,
				"no subscription would keep a message for %+.300q: create one, or move it to a queue", to.name)
		}
	}
	return only, nil
}

// completeSend admits an unsent message of from to all that a send to to reaches. It reports false, and changes
// nothing, if there is no room for that.
func (am *admission) completeSend(from, to *address, s sent, in *incoming) bool {
	var f footprint
	am.addSend(&f, to, s, nil)
	if !f.fitsInto(&am.entry.memory) || am.totals.checkCopies(f.writes) != nil {
		return false
	}
	for receiver := range am.addresses.receivers(to, s) {
		if am.checkForward(receiver, in) != nil {
			return false
		}
	}
	am.charge(&f)
	if am.stamps(to) {
		in.replaceHead(in.head.WithSender(s.user))
	}
	am.entry.memory.addForward(forwardPeak(from, len(in.rawHead), len(in.overlay)))
	if to.routed {
		am.admitRouted(to, s, in)
	} else {
		am.admitSent(to, in)
	}
	return true
}
