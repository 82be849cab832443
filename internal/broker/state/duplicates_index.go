package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/state/slab"
)

// idIndex finds duplicate IDs by their hash. A day's IDs are far larger than the CPU's caches, and nearly every lookup
// is for a new ID. So it is a hash table with linear probing, whose lookup reads one cache line where Go's map reads
// several. It never shrinks. The zero value is empty.
type idIndex struct {
	parts [256]idPart // they grow one at a time, so that no log entry rehashes all IDs
	count int
	// salt keeps a sender from choosing IDs that crowd one place. It comes from the first ID and the time of that, and
	// changes no result.
	salt    uint64
	fetched uint64 // keeps the compiler from removing the read in fetch
}

// idPart has a power of two of slots, of which at most three quarters are used. A slot is 0, or has 32 bits of a key
// above an index in the slab of IDs.
type idPart struct {
	slots []uint64
	count int
}

// locate returns the part for a hash, and its key.
func (x *idIndex) locate(hash idHash) (*idPart, uint32) {
	binary.BigEndian.PutUint64(hash[8:], x.salt)
	mixed := xxhash.Sum64(hash[:])
	return &x.parts[mixed>>56], uint32(mixed)
}

// wrap returns the slot for a key, or for a position beyond the last slot.
func (p *idPart) wrap(at uint32) uint32 { return at & uint32(len(p.slots)-1) }

// probe returns the first slot for a key that is free, or whose index matches.
func (p *idPart) probe(key uint32, matches func(i uint32) bool) uint32 {
	for at := p.wrap(key); ; at = p.wrap(at + 1) {
		if s := p.slots[at]; s == 0 || (uint32(s>>32) == key && matches(uint32(s))) {
			return at
		}
	}
}

// fetch brings the slot for a hash into the CPU's cache.
func (x *idIndex) fetch(hash idHash) {
	if p, key := x.locate(hash); p.count > 0 {
		x.fetched = p.slots[p.wrap(key)]
	}
}

// find returns the index in ids of the ID with that hash, or 0.
func (x *idIndex) find(ids *slab.Slab[duplicateID], hash idHash) uint32 {
	p, key := x.locate(hash)
	if p.count == 0 {
		return 0
	}
	return uint32(p.slots[p.probe(key, func(i uint32) bool { return ids.At(i).hash == hash })])
}

// put adds the ID with an index in ids, in place of any other with its hash.
func (x *idIndex) put(ids *slab.Slab[duplicateID], index uint32) {
	hash := ids.At(index).hash
	if x.count == 0 {
		x.salt = binary.BigEndian.Uint64(hash[8:]) + uint64(ids.At(index).at)
	}
	p, key := x.locate(hash)
	if p.count*4 >= len(p.slots)*3 {
		p.grow()
	}
	at := p.probe(key, func(i uint32) bool { return ids.At(i).hash == hash })
	if p.slots[at] == 0 {
		p.count++
		x.count++
	}
	p.slots[at] = uint64(key)<<32 | uint64(index)
}

func (p *idPart) grow() {
	old := p.slots
	p.slots = make([]uint64, max(4, 2*len(old)))
	for _, s := range old {
		if s != 0 {
			p.slots[p.probe(uint32(s>>32), func(uint32) bool { return false })] = s
		}
	}
}

// remove removes the ID with that hash and index, unless another has replaced it.
func (x *idIndex) remove(hash idHash, index uint32) {
	p, key := x.locate(hash)
	if p.count == 0 {
		return
	}
	gap := p.probe(key, func(i uint32) bool { return i == index })
	if p.slots[gap] == 0 {
		return
	}
	// A probe ends at a free slot, so each later entry whose probe passes the gap moves into it.
	for at := p.wrap(gap + 1); p.slots[at] != 0; at = p.wrap(at + 1) {
		if p.wrap(at-uint32(p.slots[at]>>32)) >= p.wrap(at-gap) {
			p.slots[gap], gap = p.slots[at], at
		}
	}
	p.slots[gap] = 0
	p.count--
	x.count--
}
