package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file delays the messages whose senders ask for a later delivery. mi and di are the slab indexes of a message
// and of a delivery, which is a message's state in one subscription.

// dueAt returns when a message that arrives now may be delivered, or 0 if it may be delivered at once. The
// result is a message time. A message time is a wall-clock time if it is positive, and a negated steady time if
// it is negative (see wallClock.after).
func dueAt(head *msgcodec.Head, t *wallClock) int64 {
	if head.MessageAnnotations == nil {
		return 0
	}
	due := int64(0)
	entries := msgcodec.SectionValue(head.MessageAnnotations).Entries()
	for key, value := entries.NextPair(); key != nil; key, value = entries.NextPair() {
		switch ms := value.Integer(); string(key.Name()) {
		case forward.DeliveryTime:
			due = max(0, ms)
		case forward.DeliveryDelay:
			if ms > 0 && ms < 1<<50 {
				due = t.after(ms)
			}
		}
	}
	if t.reached(due) {
		return 0
	}
	return due
}

// delay hides a newly stored message until the message time at.
//
// In a topic it stays unread, so that storing it costs the same however many subscriptions there are. A subscription
// that reaches it too early calls delayFor, within the steps that an entry has for dispatch. One that reaches it
// after it is due treats it like any other message.
func (bl *backlog) delay(a *address, mi uint32, at int64) {
	bl.store.setDue(mi, at)
	switch {
	case !a.topic:
		bl.delayFor(a.queue, mi)
	case !bl.cluster.has(command.DelaysStayUnread):
		bl.delayForAllLevel5(a, mi)
	}
}

// delayFor gives s a delayed delivery of a message of which it has none, so that its cursor passes over the message.
// Once the message is due, it waits among the returned messages.
func (bl *backlog) delayFor(s *subscription, mi uint32) {
	bl.deliveries.setPhase(s, bl.takeUnread(s, mi), phaseDelayed)
}

// takeUnread gives s a delivery of a message of which it has none, and returns it. The caller decides where it waits.
func (bl *backlog) takeUnread(s *subscription, mi uint32) uint32 {
	if seq := bl.store.messages.At(mi).seq; seq >= s.priority(seq).cursor {
		bl.take(s, seq, mi)
	}
	di := bl.deliveries.create(s, mi)
	bl.deliveries.mark(di)
	bl.subscriptions.markPosition(s)
	bl.entry.steps++
	return di
}
