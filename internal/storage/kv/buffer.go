package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
)

// bufferBytes is how much the write buffer takes, about, before it is written to Pebble.
const bufferBytes = 1 << 20

// maxBufferBytes is how far the write buffer grows while Pebble is busy with the previous one. Then Apply waits.
const maxBufferBytes = 16 << 20

// buffer holds the changes that were applied last, before they go to Pebble in one batch: of a key that changes with
// every entry only the last value gets there, and of a message that comes and goes nothing. Not safe for concurrent use.
type buffer struct {
	numbering numbering
	blocks    blockBuffer // the changes of numbered keys; the other keys follow

	places  map[string]int // of the living changes, by key
	changes []change
	free    []int // the places in changes of keys that came and went
	arena   arena
	order   []sortKey  // of sorted
	ranges  []keyRange // deleted: of what is in Pebble or in a buffer before this one; what is in changes came later
}

// keyRange are the keys from <= key < to.
type keyRange struct{ from, to []byte }

// change is the last that happened to a key. The zero change is one that was taken back.
type change struct {
	key     string
	value   []byte // in the arena
	deleted bool
	fresh   bool // the key is not in Pebble
	living  bool
}

// sortKey is a change with the first bytes of its key as numbers, by which nearly all comparisons are decided.
type sortKey struct {
	first, second, third uint64 // not an array, which isn't passed in registers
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

func newBuffer(n numbering) *buffer {
	blocks := blockBuffer{byID: map[blockID]*blockChanges{}, last: make([]*blockChanges, len(n))}
	return &buffer{numbering: n, blocks: blocks, places: make(map[string]int)}
}

func (b *buffer) put(key, value []byte, fresh bool) {
	if kind := b.numbering.kindOf(key); kind >= 0 {
		b.blocks.put(kind, key, value, fresh)
		return
	}
	at, ok := b.places[string(key)]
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
	at, ok := b.places[string(key)]
	if !ok {
		at = b.add(key, false)
	}
	if b.changes[at].fresh {
		delete(b.places, string(key))
		// The place is reused, so that short-lived keys don't fill the buffer and take the living ones to Pebble.
		b.changes[at], b.free = change{}, append(b.free, at)
		b.arena.used -= len(key) + changeBytes
		return
	}
	b.changes[at].value, b.changes[at].deleted = nil, true
}

// removeRange deletes all keys from <= key < to. Both are kept in a copy.
func (b *buffer) removeRange(from, to []byte) {
	if bytes.Compare(from, to) >= 0 {
		return
	}
	b.blocks.removeRange(b.numbering, from, to)
	for i := range b.changes {
		if c := &b.changes[i]; c.living && c.key >= string(from) && c.key < string(to) {
			delete(b.places, c.key)
			*c = change{}
		}
	}
	// A job deletes a long range piece by piece, in either direction.
	for i := len(b.ranges) - 1; i >= max(0, len(b.ranges)-rangesLookedAt); i-- {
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

// rangesLookedAt is how many of the last ranges are looked at for one that the next one continues.
const rangesLookedAt = 4

func (b *buffer) add(key []byte, fresh bool) int {
	at := len(b.changes)
	if n := len(b.free); n > 0 {
		at, b.free = b.free[n-1], b.free[:n-1]
	} else {
		b.changes = append(b.changes, change{})
	}
	b.changes[at] = change{key: string(key), fresh: fresh, living: true}
	b.places[b.changes[at].key] = at
	b.arena.used += len(key) + changeBytes
	return at
}

// changeBytes is what a change costs beside its key and value, about.
const changeBytes = 128

// get finds what is known here of a key: its value, or that it is deleted; known is false where Pebble has the answer.
// value is borrowed until the next change.
func (b *buffer) get(key []byte) (value []byte, exists, known bool) {
	if b.numbering.kindOf(key) >= 0 {
		if value, exists, known = b.blocks.get(key); known {
			return value, exists, true
		}
	} else if at, ok := b.places[string(key)]; ok {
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

// size is about the memory that the changes take, in bytes.
func (b *buffer) size() int { return b.arena.used + b.blocks.size() }

// full says that the buffer is to be written.
func (b *buffer) full() bool { return b.size() >= bufferBytes }

// sorted returns the changes of keys that are not numbered in key order, which is what a memtable takes fastest. The
// buffer can be read meanwhile.
func (b *buffer) sorted() []sortKey {
	b.order = b.order[:0]
	for i := range b.changes {
		if b.changes[i].living {
			b.order = append(b.order, newSortKey(&b.changes[i]))
		}
	}
	slices.SortFunc(b.order, compareKeys)
	return b.order
}

// reset empties the buffer.
func (b *buffer) reset() {
	clear(b.places)
	clear(b.changes)
	clear(b.order)
	clear(b.ranges)
	b.changes, b.free, b.order, b.ranges = b.changes[:0], b.free[:0], b.order[:0], b.ranges[:0]
	b.arena.reset()
	b.blocks.reset()
	// A buffer that has grown by something rare gives its memory back.
	if cap(b.changes)+cap(b.ranges) > 1<<16 || len(b.arena.chunks)*arenaChunk > 4*bufferBytes {
		*b = *newBuffer(b.numbering)
	}
}

// arenaChunk is the size of an arena's pieces in bytes; a larger value has a piece of its own.
const arenaChunk = 64 << 10

// arena gives out pieces of memory that are all taken back at once.
type arena struct {
	chunks [][]byte
	at     int // chunks[:at] are used up, but for the room in chunks[at-1]
	room   []byte
	used   int // bytes given out since reset, and what its owner adds
}

func (a *arena) alloc(n int) []byte {
	a.used += n
	if n > arenaChunk/4 {
		return make([]byte, n)
	}
	if n > len(a.room) {
		if a.at == len(a.chunks) {
			a.chunks = append(a.chunks, make([]byte, arenaChunk))
		}
		a.room = a.chunks[a.at]
		a.at++
	}
	piece := a.room[:n:n]
	a.room = a.room[n:]
	return piece
}

func (a *arena) reset() { a.at, a.room, a.used = 0, nil, 0 }
