package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// of is the address of a message's key.
func (m *loader) of(k *fields) *address {
	inc := command.Incarnation(k.be64())
	if m.address == nil || m.address.inc != inc {
		m.address = m.addresses.byInc[inc]
	}
	return m.address
}

func (m *loader) message(kind byte, k, v *fields) error {
	a := m.of(k)
	if a == nil {
		return missing("the queue")
	}
	seq := k.be64()
	m.trimBefore(a, seq)
	if kind == keyMessage {
		r := v.messageRecord()
		mi := m.store.putMessage(a, seq, r.size)
		m.store.messages.at(mi).birth = r.birth.or(m.cluster.second())
		if m.store.restore(mi, &r, v.b); r.payer != "" {
			m.access.accounts.charge(m.access.accounts.of(r.payer), a, mi, r.size&sizeMask)
		}
		m.store.weigh(mi)
		v.b = nil
		return nil
	}
	mi := m.store.find(a, seq)
	if mi == 0 {
		return missing("the message")
	}
	if kind == keyOverlay {
		m.store.restoreOverlay(mi, v.b)
	} else {
		m.store.messages.at(mi).size |= flagMoved
		m.store.keepOrigin(mi, v.origin())
	}
	m.store.weigh(mi)
	return nil
}

// trimBefore pages messages out whenever loading moves on to another chunk.
func (m *loader) trimBefore(a *address, seq uint64) {
	if at := (chunkKey{a.slot, seq >> chunkBits}); at != m.chunk {
		m.chunk = at
		m.store.pager.trim(m.store)
	}
}

func (m *loader) delivery(k, v *fields) error {
	a := m.of(k)
	if a == nil {
		return missing("the queue")
	}
	s := a.queue
	if id := k.be64(); id != 0 {
		if s = m.addresses.subscriptionByID[id]; s == nil {
			return missing("the subscription")
		}
	}
	mi := m.store.find(a, k.be64())
	if mi == 0 {
		return missing("the message")
	}
	di := m.store.newDelivery(s, mi)
	d := m.store.deliveries.at(di)
	id := v.uint()
	link := m.links.byID[id]
	if id != 0 && link == nil && !s.over() {
		return missing("the link")
	}
	d.order, d.told, d.attempt, d.count, d.failures = v.uint(), v.uint(), uint32(v.uint()), uint32(v.uint()),
		uint32(v.uint())
	d.gen = uint32(v.uint())
	flags := v.byte()
	if d.flags = flags&deliveryKept | deliveryStored; flags&storedBackoff != 0 {
		m.store.backoffs[di] = m.store.addTimer(expiry{at: v.int(), message: mi, delivery: di})
	}
	m.countDelivery(s, d)
	if d.flags&deliverySkipped != 0 {
		s.address.marks++
	}
	if d.flags&deliveryDelayed != 0 && d.gen == s.purgeGen && !s.over() {
		s.delayed++
		m.backlog.noteIdle(s, m.store.messages.at(mi).seq)
	}
	var e exclusions
	e.n = uint32(min(v.uint(), maxExcluded))
	for i := range e.n {
		e.link[i] = v.uint()
	}
	if e.n > 0 && (link != nil || d.gen == s.purgeGen || d.flags&deliveryDelayed != 0) {
		m.store.excluded[di] = e
	}
	if len(v.b) > 0 {
		m.store.keepOverlay(m.store.remarks, di, slices.Clone(v.b))
	}
	return m.placeDelivery(s, di, link)
}

// placeDelivery puts a loaded delivery where it was: with its link, or among the returned ones.
func (m *loader) placeDelivery(s *subscription, di uint32, link *link) error {
	d := m.store.deliveries.at(di)
	switch {
	case s.over():
	case d.flags&deliverySkipped != 0:
	case d.flags&deliveryDelayed != 0:
	case link != nil:
		m.store.chain(link, di)
		s.inFlight++
		s.heldBytes += uint64(m.store.messages.at(d.message).size & sizeMask)
		if d.flags&deliveryGrouped != 0 {
			return m.heldOf(s, d.message)
		}
	default:
		m.gaveBack(s, di)
	}
	return nil
}

// gaveBack puts a given-back delivery where it was.
func (m *loader) gaveBack(s *subscription, di uint32) {
	d := m.store.deliveries.at(di)
	seq := m.store.messages.at(d.message).seq
	if d.gen != s.purgeGen {
		at, found := slices.BinarySearchFunc(s.doomed, d.gen, func(x doomedHeap, gen uint32) int {
			return cmp.Compare(x.gen-s.purgeGen, gen-s.purgeGen) // the oldest first, also behind the highest number
		})
		if !found {
			s.doomed = slices.Insert(s.doomed, at, doomedHeap{gen: d.gen})
		}
		s.doomed[at].numbers.push(seq)
		return
	}
	if wish, ok := m.store.excluded[di]; ok {
		at, _ := slices.BinarySearchFunc(s.picky, seq, pickyMessage.compare)
		s.picky = slices.Insert(s.picky, at, pickyMessage{seq, wish})
		return
	}
	s.returned.push(seq)
	s.count++
}
