package state

import msgcodec "github.com/oncemq/oncemq/internal/message"

// Annotations that delay a message (conformance.md row 53): the moment in ms since 1970 at which it may be handed out,
// or for how many ms it may not.
const (
	annotationDeliveryTime  = "x-opt-delivery-time"
	annotationDeliveryDelay = "x-opt-delivery-delay"
)

// dueAt is the moment when a message that comes now may be handed out, 0: at once.
func dueAt(head *msgcodec.Head, t *civilTime) int64 {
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
				due = t.in(ms)
			}
		}
	}
	if t.reached(due) {
		return 0
	}
	return due
}

// delay keeps a message that was just stored from all subscriptions until at. Each gets a delivery of it that nobody
// holds: its cursor passes over the message, which waits among the returned ones once it is due.
func (bl *backlog) delay(a *address, mi uint32, at int64) {
	bl.store.setDue(mi, at)
	if !a.topic {
		bl.delayFor(a.queue, mi)
		return
	}
	seq := bl.store.messages.at(mi).seq
	for _, s := range a.subs {
		switch {
		case s.dying || seq < s.lane(seq).cursor || bl.store.deliveryOf(s, mi) != 0:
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
	seq := bl.store.messages.at(mi).seq
	if ln := s.lane(seq); ln.cursor == seq {
		ln.cursor++
	} else {
		ln.taken++
	}
	di := bl.store.newDelivery(s, mi)
	d := bl.store.deliveries.at(di)
	d.flags |= deliveryDelayed
	d.gen = s.purgeGen
	s.delayed++
	bl.noteIdle(s, seq)
	bl.store.markDelivery(di)
	bl.addresses.markPosition(s)
	bl.entry.steps++
}
