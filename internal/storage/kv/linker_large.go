package kv

import (
	"cmp"
	"hash/crc32"
	"slices"
)

// This file keeps very large values out of Pebble, which would hold several copies of each in memory.

const (
	// minPartBytes is the size from which the place of a piece is remembered. rememberedParts covers the largest
	// command from each node at once.
	minPartBytes    = 128 << 10
	rememberedParts = 2048
	// maxLiteralBytes is the size of the largest piece that is stored in Pebble if the log does not have it. Applying
	// a larger one waits for the sync of a new file.
	maxLiteralBytes = 8 << 20
)

// recentParts lists entries by ascending index.
type recentParts []locatedEntry

func (p *recentParts) add(e locatedEntry) {
	if n := len(*p); n == 0 || (*p)[n-1].index < e.index {
		*p = append((*p)[max(0, n-rememberedParts):], e)
	}
}

// find returns the zero value if the entry is not listed.
func (p *recentParts) find(index uint64) locatedEntry {
	at, found := slices.BinarySearchFunc(*p, index, func(e locatedEntry, i uint64) int { return cmp.Compare(e.index, i) })
	if !found {
		return locatedEntry{}
	}
	return (*p)[at]
}

// writeLargeLiterals gives each large literal in l.extents a value file, and reports whether there was one. A literal
// whose file cannot be written stays as it is.
func (l *linker) writeLargeLiterals() (written bool) {
	for i := range l.extents {
		data := l.extents[i].literal
		if len(data) <= maxLiteralBytes {
			continue
		}
		id := l.nextID
		l.nextID++
		if l.values.create(id, 1, func(int) ([]byte, error) { return data, nil }) != nil {
			continue
		}
		l.newest[id] = l.applied
		l.extents[i] = extent{
			reference: reference{file: id, length: uint32(len(data)), crc: crc32.Checksum(data, castagnoli)},
		}
		written = true
	}
	return written
}
