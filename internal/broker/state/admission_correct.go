package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// An operator can correct the body of a dead letter, or of a message on hold. Others may share a stored body, so the
// result is always a new message with the same head. mi and di are the slab indexes of a message and of a delivery.

// checkCorrection refuses a new body that is too large, or is for several messages. An empty one is no correction.
func checkCorrection(body []byte, positions []uint64) *command.Refusal {
	if len(body) > 0 && (len(body) > command.MaxCorrection || len(positions) != 1) {
		return refusal(command.CondInvalid, "a new body is for one message, and has at most %d bytes", command.MaxCorrection)
	}
	return nil
}

// moved prepares a message of s for a move by user. body replaces its own, unless it is empty.
func (am *admission) moved(s *subscription, mi uint32, body []byte, user string) incoming {
	if len(body) == 0 {
		return am.departure(s, mi, reasonMoved, "")
	}
	in := am.departure(s, mi, reasonMoved, forward.CorrectedBy+user)
	in.payload = slices.Concat(in.rawHead, body)
	in.size = uint32(len(in.payload))
	in.body = bodyLocation{}
	if am.stamps(s.address) || am.hasFalseSender(s.address, &in.head, user) { // the sender has not written this body
		in.replaceHead(in.head.WithSender(user))
	}
	return in
}

// correctHeld replaces a message that is on hold in s with a copy that has another body, and returns the delivery of
// that copy, which is on hold too. No limit applies, because the copy takes the place of its original.
func (am *admission) correctHeld(s *subscription, di uint32, body []byte, user string) uint32 {
	a, old := s.address, *am.deliveries.records.At(di)
	in := am.moved(s, old.message, body, user)
	am.entry.memory.addForward(forwardPeak(a, len(in.rawHead), len(in.overlay)))
	mi := am.appendMessage(a, &in)
	seq := am.store.messages.At(mi).seq
	if a.topic {
		am.store.startLifetime(a, mi, &in)
		in.only = s
		am.subscriptions.wake(s, seq)
		am.backlog.publish(a, mi, &in)
	}
	corrected := am.backlog.takeUnread(s, mi)
	d := am.deliveries.records.At(corrected)
	d.attempt, d.count, d.flags = old.attempt, old.count, d.flags|deliverySeen
	am.backlog.hold(s, corrected)

	am.history.beginSettlement(clientKey{principal: user}, "")
	am.history.record(s, old.message, forward.Moved, a.name)
	am.history.endSettlement()
	am.backlog.removeWaiting(s, old.message)
	am.addresses.throttleIfFull(a)
	return corrected
}
