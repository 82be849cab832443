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

// delay hides a newly stored message from all subscriptions until the message time at. Each subscription that
// wants the message gets a delivery without a link, so that its cursor passes over the message. Once the
// message is due, it waits among the returned messages.
func (bl *backlog) delay(a *address, mi uint32, at int64) {
	bl.store.setDue(mi, at)
	if !a.topic {
		bl.delayFor(a.queue, mi)
		return
	}
	seq := bl.store.messages.At(mi).seq
	for _, s := range bl.audience(a, mi) {
		switch {
		// The subscription is gone or parked, or has already skipped the message.
		case s.deleting || seq < s.priority(seq).cursor || bl.store.deliveryOf(s, mi) != 0:
		case !bl.cluster.has(command.DelayHonoursSelectors) || bl.store.selects(s, mi):
			bl.delayFor(s, mi)
		default:
			// The selector rejects the message. If no other subscription has it, skip frees it.
			bl.skip(s, mi)
			if bl.store.find(a, seq) == 0 {
				return
			}
		}
	}
}

// delayFor takes an unread message out of the cursor's way, and gives it a delayed delivery in s.
func (bl *backlog) delayFor(s *subscription, mi uint32) {
	seq := bl.store.messages.At(mi).seq
	if pr := s.priority(seq); pr.cursor == seq {
		pr.cursor++
	} else if !pr.parked() {
		pr.taken++
	}
	di := bl.store.newDelivery(s, mi)
	d := bl.store.deliveries.At(di)
	d.flags |= deliveryDelayed
	d.gen = s.purgeGen
	s.delayed.Add(seq)
	bl.store.markDelivery(di)
	bl.addresses.markPosition(s)
	bl.entry.steps++
}
