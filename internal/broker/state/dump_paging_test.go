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
	for _, i := range m.store.pager.pageAt {
		m.store.pager.pageIn(m.store, m.store.pager.pages.At(i))
	}
}

// verifyBodyRefs recounts the references to bodies. No message may be paged out.
func (m *Machine) verifyBodyRefs() error {
	holders := make(map[bodyLocation]uint32)
	for _, from := range m.store.moved {
		holders[from]++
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

// verifyCache recounts the pins and weights of the resident chunks. No message may be paged out.
func (m *Machine) verifyCache() error {
	st := m.store
	pins := make(map[uint32]uint32)
	for mi := range st.valueHashes {
		pins[st.messages.At(mi).chunk]++
	}
	for key := range st.deliveryAt {
		pins[st.messages.At(key.message).chunk]++
	}
	var want chunkCache
	for key, c := range st.chunkAt {
		k := st.chunks.At(c)
		before := k.weight
		for _, mi := range k.message {
			if mi == 0 {
				continue
			}
			st.weigh(mi)
			if !m.addresses.bySlot[key.address].topic && st.messages.At(mi).delivery != 0 {
				pins[c]++
			}
		}
		if k.weight != before || k.pins != pins[c] {
			return fmt.Errorf("chunk %v has %d pins and weighs %d, counted %d and %d", key, pins[c], k.weight, k.pins, before)
		}
		if k.pins == 0 {
			want.count++
			want.weight += k.weight
		}
	}
	listed := 0
	for c := st.cache.oldest; c != 0; c = st.chunks.At(c).newer {
		listed++
	}
	if want.count != st.cache.count || want.count != listed || want.weight != st.cache.weight || st.pager.weight != 0 {
		return fmt.Errorf("the cache is %+v with %d listed, counted %+v; pages weigh %d", st.cache, listed, want,
			st.pager.weight)
	}
	return nil
}
