package kv

import (
	"bytes"
	"slices"
)

// blockChanges are the buffered changes of one block.
type blockChanges struct {
	id blockID
	// These are sets of the block's keys. present has the keys with a buffered value, and deleted those with a
	// buffered deletion. stored has the keys of either set that may also exist in Pebble.
	present, deleted, stored uint64
	// split is set if a deleted range begins or ends inside the block.
	split  bool
	values [blockKeys]struct{ offset, length uint32 } // in blockBuffer.data
}

// blockChangesBytes is the approximate size of a blockChanges in memory.
const blockChangesBytes = 720

// blockBuffer is the part of a buffer that holds numbered keys. Consecutive changes to the same block need no
// map lookup and no allocation.
type blockBuffer struct {
	byID map[blockID]*blockChanges
	all  []*blockChanges // elements beyond the length are kept for reuse
	last []*blockChanges // the block that was changed last, for each kind of numbered key
	data []byte
}

// size returns the approximate memory use of the changes, in bytes.
func (b *blockBuffer) size() int { return len(b.data) + len(b.all)*blockChangesBytes }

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
	c.id, c.present, c.deleted, c.stored, c.split = id, 0, 0, 0, false
	b.byID[id] = c
	return c
}

func (b *blockBuffer) put(kind int, key, value []byte, fresh bool) {
	c, at := b.of(kind, key)
	bit, place := uint64(1)<<at, &c.values[at]
	if c.present&bit != 0 && len(value) <= int(place.length) {
		copy(b.data[place.offset:], value)
	} else {
		place.offset, b.data = uint32(len(b.data)), append(b.data, value...)
	}
	place.length = uint32(len(value))
	if !fresh && c.present&bit == 0 {
		c.stored |= bit
	}
	c.present, c.deleted = c.present|bit, c.deleted&^bit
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
			c.present, c.deleted, c.stored = c.present&^gone, c.deleted&^gone, c.stored&^gone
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
	return b.data[c.values[at].offset:][:c.values[at].length]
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
	b.all, b.data = b.all[:0], b.data[:0]
	if cap(b.data)+cap(b.all)*blockChangesBytes > 4*bufferBytes { // release the memory after an unusually large batch
		b.byID, b.all, b.data = map[blockID]*blockChanges{}, nil, nil
	}
}
