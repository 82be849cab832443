package state

import (
	"fmt"
	"maps"
)

func (b *testBroker) trim(m *Machine) {
	b.Helper()
	if err := m.Trim(); err != nil {
		b.Fatal(err)
	}
}

func (m *Machine) pageAllIn() {
	for _, c := range m.store.chunkAt {
		ch := m.store.chunks.At(c)
		a := m.addresses.bySlot[ch.address]
		for seq := range ch.each(ch.present) {
			mi := m.pager.find(a, seq)
			for _, s := range a.subs {
				m.deliveries.of(s, mi)
			}
		}
	}
}

// pagedChunks counts the chunks that have no resident message.
func (m *Machine) pagedChunks() int { return m.store.chunks.Len() - m.store.frames.Len() }

// verifyBodyRefs recounts the references to bodies. No message may be paged out.
func (m *Machine) verifyBodyRefs() error {
	holders := make(map[bodyLocation]uint32)
	recorded := make(map[bodyLocation]int)
	moved := m.movedBodies()
	if len(moved) != m.store.moved.Len() {
		return fmt.Errorf("%d messages refer to bodies, but %d locations are kept", len(moved), m.store.moved.Len())
	}
	for mi, from := range moved {
		if m.addresses.isRecord(m.store.messages.At(mi)) {
			recorded[bodyLocation{inc: from.inc, seq: from.seq}]++
		} else {
			holders[from]++
		}
	}
	counted := make(map[bodyLocation]int)
	for i, digit := range m.store.bodyRefs.recorded {
		for at, bodies := range digit {
			for seq := range (&chunk{number: at.number}).each(places(bodies)) {
				counted[bodyLocation{inc: at.inc, seq: seq}] += 1 << i
			}
		}
	}
	if !maps.Equal(recorded, counted) {
		return fmt.Errorf("records by their bodies: %v, counted %v", recorded, counted)
	}
	held, others := make(map[bodyChunk]uint64), make(map[bodyLocation]uint32)
	for from, n := range holders {
		held[bodyChunk{from.inc, from.seq / chunkSize}] |= 1 << (from.seq % chunkSize)
		if n > 1 {
			others[from] = n - 1
		}
	}
	if h := m.store.bodyRefs; !maps.Equal(held, h.referenced) || !maps.Equal(others, h.others) ||
		h.bodies != len(holders) {
		return fmt.Errorf("dead letters by their bodies: %v, counted %+v", holders, h)
	}
	return nil
}

// verifyCache recounts the chunks' summaries and the store's usage. No message may be paged out.
func (m *Machine) verifyCache() error {
	st := m.store
	var want storeUsage
	var deliveries deliveryUsage
	for key, c := range st.chunkAt {
		if err := m.verifyChunk(st.chunks.At(c), &want, &deliveries); err != nil {
			return fmt.Errorf("chunk %v: %w", key, err)
		}
	}
	for _, overlay := range m.deliveries.overlays {
		deliveries.overlays += overlayWeight(overlay)
	}
	if deliveries != m.deliveries.usage {
		return fmt.Errorf("the usage of deliveries is %+v, counted %+v", m.deliveries.usage, deliveries)
	}
	listed := 0
	for i := st.cache.oldest; i != 0; i = st.frames.At(i).newer {
		listed++
	}
	_, value := st.pagedValues.Ceiling(0)
	if want != st.usage || listed != st.cache.count || st.alarms.Len() != 0 || value != nil || m.pagedChunks() != 0 {
		return fmt.Errorf("the usage is %+v, counted %+v; %d of %d frames are listed; %d alarms", st.usage, want, listed,
			st.cache.count, st.alarms.Len())
	}
	return nil
}

// verifyChunk checks a chunk against its records, and adds them to the two sums.
func (m *Machine) verifyChunk(ch *chunk, sum *storeUsage, deliveries *deliveryUsage) error {
	st, a := m.store, m.addresses.bySlot[ch.address]
	weight, tracked := uint64(chunkCost), uint32(0)
	sharing := make(map[*subscription]bool)
	for seq := range ch.each(ch.present) {
		mi := st.residentIn(ch, seq)
		own, holders := uint64(st.weightOf(mi)), uint32(0)
		weight += own
		sum.messages += own
		_, newest := st.valueHashes[mi]
		if newest {
			tracked++
			own += valueCost
		}
		for _, s := range append([]*subscription{a.queue}, a.subs...) {
			di := m.deliveries.of(s, mi)
			if m.deliveries.exists(s, seq) != (di != 0) {
				return fmt.Errorf("the summary is wrong about the delivery of %x in %x", seq, s.id)
			}
			if di == 0 {
				continue
			}
			tracked++
			sharing[s] = true
			switch {
			case m.deliveries.records.At(di).link == 0:
				continue
			case a.topic:
				deliveries.held += topicDeliveryWeight(m.deliveries.overlays[di], false)
			default:
				deliveries.held += deliveryCost
			}
			holders++
		}
		if holders > 0 {
			sum.held += own
			sum.heldMessages++
		}
		if holders != st.messages.At(mi).holders || newest != ch.newest.has(seq) {
			return fmt.Errorf("message %+v has %d holders; newest: %v", *st.messages.At(mi), holders, newest)
		}
	}
	if a.history != nil {
		sum.history.chunks++
		sum.history.weight += weight - chunkCost
	}
	delete(sharing, a.queue)
	sum.shares += len(sharing)
	if tracked == 0 {
		sum.plain.add(ch)
	}
	if weight != ch.weight || tracked != ch.tracked {
		return fmt.Errorf("it tracks %d and weighs %d, counted %d and %d", ch.tracked, ch.weight, tracked, weight)
	}
	return nil
}

// movedBody returns the location to which a message refers, or zero if it has its own body.
func (m *Machine) movedBody(mi uint32) bodyLocation {
	if msg := m.store.messages.At(mi); msg.size&flagMoved != 0 {
		return *m.store.moved.At(msg.body)
	}
	return bodyLocation{}
}

// movedBodies returns the locations to which resident messages refer, by message.
func (m *Machine) movedBodies() map[uint32]bodyLocation {
	moved := make(map[uint32]bodyLocation)
	for _, c := range m.store.chunkAt {
		ch := m.store.chunks.At(c)
		for seq := range ch.each(ch.present &^ ch.paged) {
			mi := m.store.residentIn(ch, seq)
			if from := m.movedBody(mi); from.inc != 0 {
				moved[mi] = from
			}
		}
	}
	return moved
}
