package state

import "encoding/binary"

// Annotations that delay a message (conformance.md row 53): the moment in ms since 1970 at which it may be handed out,
// or for how many ms it may not.
const (
	annotationDeliveryTime  = "x-opt-delivery-time"
	annotationDeliveryDelay = "x-opt-delivery-delay"
)

// dueAt is the moment when a message that comes now may be handed out, 0: at once.
func (s *sections) dueAt(t *civilTime) int64 {
	if s.annotations == nil {
		return 0
	}
	_, at := sectionCode(s.annotations)
	pairs, n, ok := mapPairs(s.annotations[at:])
	if !ok {
		return 0
	}
	due := int64(0)
	for range n / 2 {
		k := valueSize(pairs, 8)
		v := valueSize(pairs[k:], 8)
		switch ms := integer(pairs[k : k+v]); symbolText(pairs[:k]) {
		case annotationDeliveryTime:
			due = max(0, ms)
		case annotationDeliveryDelay:
			if ms > 0 && ms < 1<<50 {
				due = t.in(ms)
			}
		}
		pairs = pairs[k+v:]
	}
	if t.reached(due) {
		return 0
	}
	return due
}

// symbolText is an encoded symbol's or string's text, "" of anything else.
func symbolText(v []byte) string {
	switch {
	case len(v) > 2 && (v[0] == 0xa3 || v[0] == 0xa1):
		return string(v[2:])
	case len(v) > 5 && (v[0] == 0xb3 || v[0] == 0xb1):
		return string(v[5:])
	}
	return ""
}

// integer is an encoded whole number or timestamp, 0 of anything else and of what is too large.
func integer(v []byte) int64 {
	switch {
	case len(v) == 2 && (v[0] == 0x52 || v[0] == 0x53 || v[0] == 0x50):
		return int64(v[1])
	case len(v) == 2 && (v[0] == 0x54 || v[0] == 0x55 || v[0] == 0x51):
		return int64(int8(v[1]))
	case len(v) == 5 && v[0] == 0x70:
		return int64(binary.BigEndian.Uint32(v[1:]))
	case len(v) == 5 && v[0] == 0x71:
		return int64(int32(binary.BigEndian.Uint32(v[1:])))
	case len(v) == 9 && (v[0] == 0x80 || v[0] == 0x81 || v[0] == 0x83):
		return max(0, int64(binary.BigEndian.Uint64(v[1:])))
	}
	return 0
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
