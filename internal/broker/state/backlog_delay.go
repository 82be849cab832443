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
func (m *Machine) delay(a *address, mi uint32, at int64) {
	m.setDue(mi, at)
	if !a.topic {
		m.delayFor(a.queue, mi)
		return
	}
	seq := m.messages.at(mi).seq
	for _, s := range a.subs {
		switch {
		case s.dying || seq < s.lane(seq).cursor || m.deliveryOf(s, mi) != 0:
		case !m.coversAllStates() || m.selects(s, mi):
			m.delayFor(s, mi)
		default:
			if m.skip(s, mi); m.find(a, seq) == 0 {
				return
			}
		}
	}
}

// selects reports whether a subscription has no selector, or one that matches a message.
func (m *Machine) selects(s *subscription, mi uint32) bool {
	return s.filter == nil || m.matches(s.filter.selector, mi, 0)
}

// scheduled reports whether a message is delayed in s because its sender asked for that, and not in back-off.
func (m *Machine) scheduled(s *subscription, mi uint32) bool {
	di := m.deliveryOf(s, mi)
	return di != 0 && m.deliveries.at(di).flags&deliveryDelayed != 0 && m.deliveries.at(di).attempt == 0
}

func (m *Machine) delayFor(s *subscription, mi uint32) {
	seq := m.messages.at(mi).seq
	if ln := s.lane(seq); ln.cursor == seq {
		ln.cursor++
	} else {
		ln.taken++
	}
	di := m.newDelivery(s, mi)
	d := m.deliveries.at(di)
	d.flags |= deliveryDelayed
	d.gen = s.purgeGen
	s.delayed++
	m.noteIdle(s, seq)
	m.markDelivery(di)
	m.markPosition(s)
	m.steps++
}

// arrive makes a message whose time has come wait.
func (m *Machine) arrive(mi uint32) {
	p := m.messages.at(mi)
	a := m.addresses[p.address]
	if a.dying {
		return
	}
	m.setDue(mi, 0)
	m.markMessage(a, mi)
	if !a.topic {
		m.land(a.queue, mi)
		return
	}
	for left, at := p.delivery, 0; left > 0 && at < len(a.subs); at++ {
		s := a.subs[at]
		di := m.deliveryOf(s, mi)
		if di == 0 || s.dying || m.deliveries.at(di).flags&deliveryDelayed == 0 || m.backoffs[di] != 0 {
			continue
		}
		if !m.land(s, mi) {
			left--
		}
	}
}

// land makes it wait in s; false: it isn't for s, since it was purged meanwhile or doesn't fit the selector.
func (m *Machine) land(s *subscription, mi uint32) bool {
	di := m.deliveryOf(s, mi)
	d := m.deliveries.at(di)
	m.steps++
	if d.gen != s.purgeGen || !m.selects(s, mi) {
		m.dropDelivery(s, di)
		m.finish(s, mi)
		return false
	}
	if s.delayed--; s.delayed == 0 && !s.idle.all {
		s.idle.keys = nil
	}
	d.flags &^= deliveryDelayed
	m.forgetBackoff(di)
	m.markDelivery(di)
	m.comeBack(s, di)
	if d.flags&deliveryGone != 0 {
		return false
	}
	// From level 3 on, a message keeps its key through a back-off, and one that is only due to expire takes none.
	if s.slot == 0 && (!m.coversAllStates() || d.attempt == 0 && !m.expired(mi)) {
		if sum, ok := m.storedValue(s.address, mi); ok {
			m.takeValue(s.address, mi, sum)
		}
	}
	return true
}
