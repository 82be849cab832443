package kv

import (
	"bytes"
	"math/bits"
	"slices"
)

// blockChanges are the buffered changes of one block.
type blockChanges struct {
	id blockID
	// These are sets of the block's keys. present has the keys with a buffered value, and deleted those with a
	// buffered deletion. stored has the keys of either set that may also exist in Pebble.
	present, deleted, stored uint64
	// split is set if a deleted range begins or ends inside the block.
	split bool
	// placed has the keys that have had a buffered value. Their places are at blockBuffer.places[first:], in key
	// order, with room for capacity of them. A block with few values, or with deletions only, thus stays small.
	placed          uint64
	first, capacity uint32
}

// place is the position of a value in blockBuffer.data.
type place struct{ offset, length uint32 }

// The approximate memory use of a blockChanges with its map entry, and that of a place.
const (
	blockChangesBytes = 176
	placeBytes        = 8
)

// index returns the index in blockBuffer.places for the key at a position.
func (c *blockChanges) index(at int) int { return int(c.first) + bits.OnesCount64(c.placed&(1<<at-1)) }

// blockBuffer is the part of a buffer that holds numbered keys. Consecutive changes to the same block need no
// map lookup and no allocation.
type blockBuffer struct {
	byID   map[blockID]*blockChanges
	all    []*blockChanges // elements beyond the length are kept for reuse
	last   []*blockChanges // the block that was changed last, for each kind of numbered key
	places []place
	data   []byte
}

// size returns the approximate memory use of the changes, in bytes.
func (b *blockBuffer) size() int {
	return len(b.data) + len(b.places)*placeBytes + len(b.all)*blockChangesBytes
}

// of returns the changes of the block that contains key, and the key's position in it.
func (b *blockBuffer) of(kind int, key []byte) (c *blockChanges, at int) {
	end := len(key) - 1
	if c = b.last[kind]; c == nil || key[end]&^(blockKeys-1) != c.id.first[end] ||
		string(key[:end]) != string(c.id.first[:end]) {
		id, _ := blockOf(key)
		c = b.block(id)
		b.last[kind] = c
	}
	return c, int(key[end] % blockKeys)
}

// block returns the changes of a block, and adds an empty set if there are none yet.
func (b *blockBuffer) block(id blockID) *blockChanges {
	c := b.byID[id]
	if c != nil {
		return c
	}
	n := len(b.all)
	if b.all = slices.Grow(b.all, 1)[:n+1]; b.all[n] == nil {
		b.all[n] = new(blockChanges)
	}
	c = b.all[n]
	*c = blockChanges{id: id}
	b.byID[id] = c
	return c
}

func (b *blockBuffer) put(kind int, key, value []byte, fresh bool) {
	c, at := b.of(kind, key)
	bit := uint64(1) << at
	if c.placed&bit == 0 {
		b.addPlace(c, at)
	}
	place := &b.places[c.index(at)]
	if c.present&bit != 0 && len(value) <= int(place.length) {
		copy(b.data[place.offset:], value)
	} else {
		place.offset, b.data = uint32(len(b.data)), append(withRoom(b.data, len(value)), value...)
	}
	place.length = uint32(len(value))
	if !fresh && c.present&bit == 0 {
		c.stored |= bit
	}
	c.present, c.deleted = c.present|bit, c.deleted&^bit
}

// withRoom returns s with capacity for n more elements. It doubles the capacity, because append grows a large slice by
// only a quarter, and would copy a buffer of several megabytes many times over.
func withRoom[T any](s []T, n int) []T {
	if cap(s)-len(s) >= n {
		return s
	}
	return append(make([]T, 0, 2*len(s)+n), s...)
}

// addPlace gives the key at a position a place, whose contents are undefined.
func (b *blockBuffer) addPlace(c *blockChanges, at int) {
	count := uint32(bits.OnesCount64(c.placed))
	if count == c.capacity {
		old, end := b.places[c.first:][:count], len(b.places)
		c.first, c.capacity = uint32(end), max(4, 4*count)
		b.places = withRoom(b.places, int(c.capacity))[:end+int(c.capacity)]
		copy(b.places[end:], old)
	}
	if i, end := c.index(at), int(c.first+count); i < end {
		copy(b.places[i+1:], b.places[i:end])
	}
	c.placed |= 1 << at
}

func (b *blockBuffer) remove(kind int, key []byte) {
	c, at := b.of(kind, key)
	bit := uint64(1) << at
	if c.present&^c.stored&bit == 0 {
		c.deleted, c.stored = c.deleted|bit, c.stored|bit
	}
	c.present &^= bit
}

// removeRange drops the buffered changes of the keys from <= key < to, and marks the blocks that the range
// splits.
func (b *blockBuffer) removeRange(n numbering, from, to []byte) {
	if !n.overlaps(from, to) {
		return
	}
	for _, c := range b.all {
		if c.present|c.deleted != 0 {
			gone := c.id.within(from, to)
			c.present = c.present &^ gone
			c.deleted = c.deleted &^ gone
			c.stored = c.stored &^ gone
		}
	}
	for _, bound := range [][]byte{from, to} {
		if id, ok := n.blockAround(bound); ok {
			b.block(id).split = true
		}
	}
}

// get is like buffer.get for a numbered key, but ignores deleted ranges.
func (b *blockBuffer) get(key []byte) (value []byte, exists, known bool) {
	id, at := blockOf(key)
	c := b.byID[id]
	if c == nil || c.present>>at&1 == 0 {
		return nil, false, c != nil && c.deleted>>at&1 != 0
	}
	return b.value(c, at), true, true
}

func (b *blockBuffer) value(c *blockChanges, at int) []byte {
	place := b.places[c.index(at)]
	return b.data[place.offset:][:place.length]
}

// sorted appends the blocks that need writing to dst, in key order.
func (b *blockBuffer) sorted(dst []*blockChanges) []*blockChanges {
	for _, c := range b.all {
		if c.present|c.deleted != 0 || c.split {
			dst = append(dst, c)
		}
	}
	slices.SortFunc(dst, func(x, y *blockChanges) int { return bytes.Compare(x.id.bytes(), y.id.bytes()) })
	return dst
}

func (b *blockBuffer) reset() {
	clear(b.byID)
	clear(b.last)
	b.all = b.all[:0]
	b.places = b.places[:0]
	b.data = b.data[:0]
}

// allocated returns the approximate memory that the buffer keeps for reuse, in bytes.
func (b *blockBuffer) allocated() int {
	return cap(b.data) + cap(b.places)*placeBytes + cap(b.all)*blockChangesBytes
}
