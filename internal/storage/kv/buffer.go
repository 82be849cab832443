package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
)

// bufferBytes is the size at which the write buffer is spilled to Pebble, unless its changes are scattered
// or short-lived; see buffer.limit.
const bufferBytes = 1 << 20

// blockShareBytes is the part of the write buffer that each changed block may fill before a spill; see buffer.limit.
const blockShareBytes = 1024

// maxBufferBytes is how far the write buffer grows while Pebble is busy with the previous one. Then Apply waits.
const maxBufferBytes = 16 << 20

// buffer collects recent changes, which then go to Pebble in one batch. A key that changes with every entry
// thus reaches Pebble only with its last value, and a message that is stored and consumed does not reach it at
// all. It is not safe for concurrent use.
type buffer struct {
	numbering      numbering
	scatteredBytes int         // how far the limit may rise
	blocks         blockBuffer // changes of numbered keys; the fields below hold all other keys

	indexes    map[string]int // index in changes, by key
	changes    []change
	free       []int // unused indexes in changes
	freshBytes int   // the memory use of the fresh changes, without their values
	goneBytes  int   // that of the changes which began as deletions of spilled keys
	arena      arena
	order      []sortKey  // reused by sorted
	ranges     []keyRange // deleted ranges; they apply to older data only, not to the changes in this buffer

	bypassed bool // its spill may include new keys that it does not have; see applyLarge
}

// keyRange is the range from <= key < to.
type keyRange struct{ from, to []byte }

// change is the latest change to a key. The zero value is an unused slot.
type change struct {
	key     string
	value   []byte // in the arena
	deleted bool
	fresh   bool // the key does not exist in Pebble
	inUse   bool
}

// sortKey is a change with the first 24 bytes of its key as integers, which decide nearly all comparisons.
type sortKey struct {
	first, second, third uint64 // separate fields, because arrays are not passed in registers
	*change
}

func newSortKey(c *change) sortKey {
	var head [24]byte
	copy(head[:], c.key)
	be := binary.BigEndian
	return sortKey{be.Uint64(head[:]), be.Uint64(head[8:]), be.Uint64(head[16:]), c}
}

func compareKeys(x, y sortKey) int {
	switch {
	case x.first != y.first:
		return cmp.Compare(x.first, y.first)
	case x.second != y.second:
		return cmp.Compare(x.second, y.second)
	case x.third != y.third:
		return cmp.Compare(x.third, y.third)
	}
	return strings.Compare(x.key, y.key)
}

func newBuffer(n numbering, scatteredBytes int) *buffer {
	blocks := blockBuffer{byID: map[blockID]*blockChanges{}, last: make([]*blockChanges, len(n))}
	return &buffer{numbering: n, scatteredBytes: scatteredBytes, blocks: blocks, indexes: make(map[string]int)}
}

func (b *buffer) put(key, value []byte, fresh bool) {
	if kind := b.numbering.kindOf(key); kind >= 0 {
		b.blocks.put(kind, key, value, fresh)
		return
	}
	at, ok := b.indexes[string(key)]
	if !ok {
		at = b.add(key, fresh)
	}
	c := &b.changes[at]
	c.deleted = false
	if len(value) > cap(c.value) {
		c.value = b.arena.alloc(len(value))
	}
	c.value = c.value[:len(value)]
	copy(c.value, value)
}

func (b *buffer) remove(key []byte) {
	if kind := b.numbering.kindOf(key); kind >= 0 {
		b.blocks.remove(kind, key)
		return
	}
	at, ok := b.indexes[string(key)]
	if !ok {
		at = b.add(key, false)
		b.goneBytes += len(key) + changeBytes
	}
	if b.changes[at].fresh {
		delete(b.indexes, string(key))
		// Reuse the slot, so that short-lived keys do not fill the buffer and force the others out to Pebble.
		b.changes[at], b.free = change{}, append(b.free, at)
		b.arena.used -= len(key) + changeBytes
		b.freshBytes -= len(key) + changeBytes
		return
	}
	b.changes[at].value, b.changes[at].deleted = nil, true
}

// removeRange deletes all keys from <= key < to. It copies both bounds.
func (b *buffer) removeRange(from, to []byte) {
	if bytes.Compare(from, to) >= 0 {
		return
	}
	b.blocks.removeRange(b.numbering, from, to)
	for i := range b.changes {
		if c := &b.changes[i]; c.inUse && c.key >= string(from) && c.key < string(to) {
			delete(b.indexes, c.key)
			*c = change{}
		}
	}
	// Background jobs delete a long range piece by piece, in either direction, so merge adjacent ranges.
	for i := len(b.ranges) - 1; i >= max(0, len(b.ranges)-mergeWindow); i-- {
		switch r := &b.ranges[i]; {
		case bytes.Equal(r.to, from):
			r.to = append(r.to[:0], to...)
			return
		case bytes.Equal(r.from, to):
			r.from = append(r.from[:0], from...)
			return
		}
	}
	b.arena.used += len(from) + len(to) + changeBytes
	b.ranges = append(b.ranges, keyRange{bytes.Clone(from), bytes.Clone(to)})
}

// mergeWindow is the number of recent ranges that a new range may be merged with.
const mergeWindow = 4

func (b *buffer) add(key []byte, fresh bool) int {
	at := len(b.changes)
	if n := len(b.free); n > 0 {
		at, b.free = b.free[n-1], b.free[:n-1]
	} else {
		b.changes = append(b.changes, change{})
	}
	b.changes[at] = change{key: string(key), fresh: fresh, inUse: true}
	b.indexes[b.changes[at].key] = at
	b.arena.used += len(key) + changeBytes
	if fresh {
		b.freshBytes += len(key) + changeBytes
	}
	return at
}

// changeBytes is the approximate memory use of a change, in addition to its key and value.
const changeBytes = 128

// get returns the buffered value of key, or reports that it is deleted. If known is false, the buffer has no
// change for the key, and the caller must look in Pebble. value is valid until the next change.
func (b *buffer) get(key []byte) (value []byte, exists, known bool) {
	if b.numbering.kindOf(key) >= 0 {
		if value, exists, known = b.blocks.get(key); known {
			return value, exists, true
		}
	} else if at, ok := b.indexes[string(key)]; ok {
		return b.changes[at].value, !b.changes[at].deleted, true
	}
	for i := range b.ranges {
		if r := &b.ranges[i]; bytes.Compare(key, r.from) >= 0 && bytes.Compare(key, r.to) < 0 {
			return nil, false, true
		}
	}
	return nil, false, false
}

// inRanges returns the keys of a block that lie in deleted ranges.
func (b *buffer) inRanges(id *blockID) (keys uint64) {
	for _, r := range b.ranges {
		keys |= id.within(r.from, r.to)
	}
	return keys
}

// size returns the approximate memory use of the changes, in bytes.
func (b *buffer) size() int { return b.arena.used + b.blocks.size() }

// limit returns the size at which the buffer should be spilled. A spill reads and writes a block's run whether one of
// its keys has changed or all. With many queues or consumers, each in a block of its own, the buffer therefore grows
// until the blocks have collected several changes each.
//
// It also grows by its fresh keys. Most of them are deleted within a round trip, such as the results of settlements.
// And it grows by the deletions of those that a spill has caught, which would otherwise force out the next fresh keys.
//
// It stays small once it has a deleted range, because removeRange visits all changes.
func (b *buffer) limit() int {
	if len(b.ranges) > 0 {
		return bufferBytes
	}
	wanted := max(len(b.blocks.all)*blockShareBytes, bufferBytes+b.freshBytes+b.goneBytes)
	return max(bufferBytes, min(wanted, b.scatteredBytes))
}

// full reports whether the buffer should be spilled.
func (b *buffer) full() bool { return b.size() >= b.limit() }

// sorted returns the changes of the keys that are not numbered. They are in key order, in which a memtable
// inserts fastest. Other goroutines may call get meanwhile.
func (b *buffer) sorted() []sortKey {
	b.order = b.order[:0]
	for i := range b.changes {
		if b.changes[i].inUse {
			b.order = append(b.order, newSortKey(&b.changes[i]))
		}
	}
	slices.SortFunc(b.order, compareKeys)
	return b.order
}

// reset empties the buffer.
func (b *buffer) reset() {
	// Release the memory after an unusually large batch.
	keep := 4 * b.limit()
	if cap(b.changes)+cap(b.ranges) > 1<<16 || len(b.arena.chunks)*arenaChunk > keep || b.blocks.allocated() > keep {
		*b = *newBuffer(b.numbering, b.scatteredBytes)
		return
	}
	clear(b.indexes)
	clear(b.changes)
	clear(b.order)
	clear(b.ranges)
	b.changes = b.changes[:0]
	b.free = b.free[:0]
	b.freshBytes, b.goneBytes = 0, 0
	b.bypassed = false
	b.order = b.order[:0]
	b.ranges = b.ranges[:0]
	b.arena.reset()
	b.blocks.reset()
}

// arenaChunk is the size of an arena's chunks. A value above a quarter of that is allocated separately.
const arenaChunk = 64 << 10

// arena allocates byte slices that are all freed at once.
type arena struct {
	chunks [][]byte
	at     int // number of chunks in use; unused is the rest of the last one
	unused []byte
	used   int // bytes allocated since reset, plus the overhead that the owner adds
}

func (a *arena) alloc(n int) []byte {
	a.used += n
	if n > arenaChunk/4 {
		return make([]byte, n)
	}
	if n > len(a.unused) {
		if a.at == len(a.chunks) {
			a.chunks = append(a.chunks, make([]byte, arenaChunk))
		}
		a.unused = a.chunks[a.at]
		a.at++
	}
	piece := a.unused[:n:n]
	a.unused = a.unused[n:]
	return piece
}

func (a *arena) reset() {
	a.at = 0
	a.unused = nil
	a.used = 0
}
