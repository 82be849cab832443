package state

import msgcodec "github.com/oncemq/oncemq/internal/message"

// Annotations that delay a message: until a time in ms since 1970, or for a number of ms.
const (
	annotationDeliveryTime  = "x-opt-delivery-time"
	annotationDeliveryDelay = "x-opt-delivery-delay"
)

// dueAt returns when a message that arrives now may be delivered, or 0 if it may be delivered at once. See
// wallClock.after for the encoding.
func dueAt(head *msgcodec.Head, t *wallClock) int64 {
	if head.MessageAnnotations == nil {
		return 0
	}
	due := int64(0)
	entries := msgcodec.SectionValue(head.MessageAnnotations).Entries()
	for key, value := entries.NextPair(); key != nil; key, value = entries.NextPair() {
		switch ms := value.Integer(); string(key.Name()) {
		case annotationDeliveryTime:
			due = max(0, ms)
		case annotationDeliveryDelay:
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

// delay hides a newly stored message from all subscriptions until the time at. Each subscription gets a
// delivery without a link, so that its cursor skips the message. Once the message is due, it waits among the
// returned ones.
func (bl *backlog) delay(a *address, mi uint32, at int64) {
	bl.store.setDue(mi, at)
	if !a.topic {
		bl.delayFor(a.queue, mi)
		return
	}
	seq := bl.store.messages.At(mi).seq
	for _, s := range a.subs {
		switch {
		case s.deleting || seq < s.priority(seq).cursor || bl.store.deliveryOf(s, mi) != 0:
		case !bl.cluster.coversAllStates() || bl.store.selects(s, mi):
			bl.delayFor(s, mi)
		default:
			if bl.skip(s, mi); bl.store.find(a, seq) == 0 {
				return
			}
		}
	}
}

func (bl *backlog) delayFor(s *subscription, mi uint32) {
	seq := bl.store.messages.At(mi).seq
	if pr := s.priority(seq); pr.cursor == seq {
		pr.cursor++
	} else {
		pr.taken++
	}
	di := bl.store.newDelivery(s, mi)
	d := bl.store.deliveries.At(di)
	d.flags |= deliveryDelayed
	d.gen = s.purgeGen
	s.delayed++
	bl.noteIdle(s, seq)
	bl.store.markDelivery(di)
	bl.addresses.markPosition(s)
	bl.entry.steps++
}
