package state

import (
	"cmp"
	"encoding/binary"
)

// expiry is when a message expires, or before that is due. It stands in a heap by that moment while it isn't in a link's hands. No pointers [5.1].
type expiry struct {
	at      int64 // a moment (civilTime.in)
	expires int64 // another, 0: never
	message uint32
	place   uint32 // in its heap of Machine.expiries + 1, 0: not there
	// delivery is set if this is not the message's timer, but ends one subscription's back-off (Machine.backoffs).
	delivery uint32
}

// expiryOf is the moment when a message that comes now expires, 0: never. A ttl counts from its coming, so that the clock of who sent it doesn't matter; without one
// the absolute time of the properties holds (AMQP 1.0 3.2.1, 3.2.4).
func (s *sections) expiryOf(t *civilTime) int64 {
	if ttl := unsigned32(listField(s.header, 2)); ttl > 0 {
		return t.in(int64(ttl))
	}
	if v := listField(s.properties, 8); len(v) == 9 && v[0] == 0x83 {
		if at := int64(binary.BigEndian.Uint64(v[1:])); at > 0 {
			return at
		}
	}
	return 0
}

// unsigned32 is an encoded uint, 0 of anything else.
func unsigned32(v []byte) uint32 {
	switch {
	case len(v) == 2 && v[0] == 0x52:
		return uint32(v[1])
	case len(v) == 5 && v[0] == 0x70:
		return binary.BigEndian.Uint32(v[1:])
	}
	return 0
}

// setTimer gives a message without a timer the moments at which it expires and is due, 0 where there is none. A
// message that is due later is delayed.
func (m *Machine) setTimer(mi uint32, expires, due int64) {
	p := m.messages.at(mi)
	p.size &^= flagDelayed
	if due != 0 {
		p.size |= flagDelayed
	}
	if at := cmp.Or(due, expires); at != 0 {
		p.timer = m.addTimer(expiry{at: at, expires: expires, message: mi})
	}
}

// addTimer starts a timer and returns its index.
func (m *Machine) addTimer(t expiry) uint32 {
	i := m.timers.alloc()
	*m.timers.at(i) = t
	m.heapOf(t.at).push(m, i)
	return i
}

// removeTimer undoes addTimer.
func (m *Machine) removeTimer(i uint32) {
	m.heapOf(m.timers.at(i).at).remove(m, i)
	m.timers.release(i)
}

// heapOf is the heap of a moment: each of the two times has its own, since SetTime moves one against the other.
func (m *Machine) heapOf(moment int64) *expiryHeap {
	if moment < 0 {
		return &m.expiries[1]
	}
	return &m.expiries[0]
}

// forgetTimer is for a message that goes, and before another setTimer.
func (m *Machine) forgetTimer(p *message) {
	if p.timer != 0 {
		delete(m.lifetimes, m.timers.at(p.timer).message)
		m.removeTimer(p.timer)
		p.timer = 0
	}
}

// expiresAt is when a message expires, 0: never.
func (m *Machine) expiresAt(mi uint32) int64 {
	if t := m.messages.at(mi).timer; t != 0 {
		return m.timers.at(t).expires
	}
	return 0
}

// due is when a message that is delayed arrives, 0 of any other.
func (m *Machine) due(mi uint32) int64 {
	if p := m.messages.at(mi); p.size&flagDelayed != 0 {
		return m.timers.at(p.timer).at
	}
	return 0
}

// expired says that a message's moment has come.
func (m *Machine) expired(mi uint32) bool {
	at := m.expiresAt(mi)
	return at != 0 && m.civil.reached(at)
}

// runExpiries brings what is due, and expires what has to, until the entry has done limit steps. What links hold is passed over, and costs nothing: a machine that was loaded may have more of it.
func (m *Machine) runExpiries(limit int) {
	for m.steps < limit {
		h := &m.expiries[0]
		if !h.reached(m) {
			h = &m.expiries[1]
		}
		if !h.reached(m) {
			return
		}
		t := m.timers.at((*h)[0])
		h.remove(m, (*h)[0])
		switch {
		case t.delivery != 0:
			if s := m.subscriptionOf(m.deliveries.at(t.delivery)); !s.over() {
				m.land(s, t.message)
			}
		case m.messages.at(t.message).size&flagDelayed != 0:
			m.arrive(t.message)
		default:
			m.expire(t.message)
		}
	}
}

// nextExpiry is when the next one is due, in civil time.
func (m *Machine) nextExpiry() int64 {
	next := int64(Never)
	for _, h := range m.expiries {
		if len(h) > 0 {
			next = min(next, m.civil.when(m.timers.at(h[0]).at))
		}
	}
	return next
}

// expire takes a message whose moment has come from all for whom it waits; who holds it may settle it still, and where it is given back it goes then.
func (m *Machine) expire(mi uint32) {
	p := m.messages.at(mi)
	a := m.addresses[p.address]
	if a.dying {
		return
	}
	if !a.topic {
		if di := p.delivery; di == 0 || m.deliveries.at(di).link == 0 {
			m.expireIn(a.queue, mi)
		}
		return
	}
	count, seq := p.delivery, p.seq
	for _, s := range a.subs {
		di := m.deliveryOf(s, mi)
		switch {
		case s.dying: // its job has it
		case di != 0 && (m.deliveries.at(di).link != 0 || m.deliveries.at(di).flags&deliverySkipped != 0):
		case di != 0 || seq >= s.lane(seq).cursor:
			m.steps++
			m.expireIn(s, mi)
			if count--; count == 0 {
				return
			}
		}
	}
}

// expireIn removes an expired message that is not held from s. From level 3 on, one that was purged, or that the
// subscription's selector rejects, does not count as expired.
func (m *Machine) expireIn(s *subscription, mi uint32) {
	if !m.coversAllStates() || m.has(s, mi) {
		m.expireFor(s, mi)
	}
	m.leave(s, mi)
}

// unwait takes a message out of those that wait in s: what was given back there loses its delivery, and the cursor may pass over it.
func (m *Machine) unwait(s *subscription, mi uint32) {
	di, seq := m.deliveryOf(s, mi), m.messages.at(mi).seq
	if di == 0 {
		if seq >= s.lane(seq).cursor {
			m.take(s, seq, mi)
			m.markPosition(s)
		}
		return
	}
	if d := m.deliveries.at(di); d.gen == s.purgeGen && d.flags&deliveryDelayed == 0 {
		m.take(s, seq, mi)
	}
	m.dropDelivery(s, di)
}

// pass marks a message that others have still as one that isn't for s any more, where its cursor is still to come to it: it would take it for one that waits.
func (m *Machine) pass(s *subscription, mi uint32) {
	if seq := m.messages.at(mi).seq; !s.dying && seq >= s.lane(seq).cursor && m.deliveryOf(s, mi) == 0 {
		m.mark(s, mi)
	}
}

// rearm puts a message that waits again among those that will expire.
func (m *Machine) rearm(mi uint32) {
	if t := m.messages.at(mi).timer; t != 0 && m.timers.at(t).place == 0 {
		m.heapOf(m.timers.at(t).at).push(m, t)
	}
}

// expiryHeap has timers by their moments; what is equal goes by address and number, so the order is total.
type expiryHeap []uint32

func (h expiryHeap) less(m *Machine, i, j int) bool {
	a, b := m.timers.at(h[i]), m.timers.at(h[j])
	if a.at != b.at {
		return max(a.at, -a.at) < max(b.at, -b.at)
	}
	p, q := m.messages.at(a.message), m.messages.at(b.message)
	if p.address != q.address {
		return m.addresses[p.address].inc < m.addresses[q.address].inc
	}
	if p.seq != q.seq {
		return p.seq < q.seq
	}
	return a.subscription(m) < b.subscription(m)
}

// subscription returns the id of the subscription whose back-off the timer ends, or 0 for a message's own timer.
func (t *expiry) subscription(m *Machine) uint64 {
	if t.delivery == 0 {
		return 0
	}
	return m.subscriptionOf(m.deliveries.at(t.delivery)).id
}

// reached says that the moment of the first has come.
func (h expiryHeap) reached(m *Machine) bool {
	return len(h) > 0 && m.civil.reached(m.timers.at(h[0]).at)
}

func (h expiryHeap) swap(m *Machine, i, j int) {
	h[i], h[j] = h[j], h[i]
	m.timers.at(h[i]).place, m.timers.at(h[j]).place = uint32(i+1), uint32(j+1)
}

func (h *expiryHeap) push(m *Machine, t uint32) {
	*h = append(*h, t)
	m.timers.at(t).place = uint32(len(*h))
	h.fix(m, len(*h)-1)
}

// remove takes a timer out, if it is there.
func (h *expiryHeap) remove(m *Machine, t uint32) {
	place := m.timers.at(t).place
	if place == 0 {
		return
	}
	i, last := int(place-1), len(*h)-1
	h.swap(m, i, last)
	*h = (*h)[:last]
	m.timers.at(t).place = 0
	if i < last {
		h.fix(m, i)
	}
}

func (h expiryHeap) fix(m *Machine, i int) {
	for i > 0 && h.less(m, i, (i-1)/2) {
		h.swap(m, i, (i-1)/2)
		i = (i - 1) / 2
	}
	for {
		down := 2*i + 1
		if down >= len(h) {
			return
		}
		if down+1 < len(h) && h.less(m, down+1, down) {
			down++
		}
		if !h.less(m, down, i) {
			return
		}
		h.swap(m, i, down)
		i = down
	}
}
