// Package compact has containers that take a few bytes for each element. The state machine uses them for what it must
// know about millions of messages whose records are only on disk, and to keep its objects in order.
//
// The zero value of each type is empty and ready for use. Nothing here is stored, or safe for concurrent use.
package compact

import (
	"iter"
	"slices"
	"sort"
)

// Map is an ordered map that takes little more memory than its keys and values, and shrinks as it empties.
type Map[V any] struct {
	// leaves is sorted. Only a sole leaf may be empty; it is kept so that a map of one key or none need not allocate.
	leaves [][]entry[V]
}

type entry[V any] struct {
	value V // comes first, because Go pads a last field of size 0
	key   uint64
}

// A leaf is split at maxLeaf entries, and grows by at most leafGrowth at a time.
const (
	maxLeaf    = 256
	leafGrowth = 16
)

// search returns the place at which key is or belongs.
func (m *Map[V]) search(key uint64) (leaf, at int, found bool) {
	if len(m.leaves) == 0 {
		return 0, 0, false
	}
	leaf = sort.Search(len(m.leaves)-1, func(i int) bool { return m.leaves[i+1][0].key > key })
	entries := m.leaves[leaf]
	at = sort.Search(len(entries), func(i int) bool { return entries[i].key >= key })
	return leaf, at, at < len(entries) && entries[at].key == key
}

// Find returns the value of a key, or nil. The pointer is valid until a key is added or deleted.
func (m *Map[V]) Find(key uint64) *V {
	if leaf, at, found := m.search(key); found {
		return &m.leaves[leaf][at].value
	}
	return nil
}

// Ensure is like Find, but adds a missing key with the zero value.
func (m *Map[V]) Ensure(key uint64) *V {
	leaf, at, found := m.search(key)
	if found {
		return &m.leaves[leaf][at].value
	}
	if len(m.leaves) == 0 {
		m.leaves = append(m.leaves, nil)
	}
	entries := m.leaves[leaf]
	if len(entries) == maxLeaf {
		m.leaves = slices.Replace(m.leaves, leaf, leaf+1, refit(entries[:maxLeaf/2]), refit(entries[maxLeaf/2:]))
		return m.Ensure(key)
	}
	if len(entries) == cap(entries) {
		entries = refit(entries)
	}
	m.leaves[leaf] = slices.Insert(entries, at, entry[V]{key: key})
	return &m.leaves[leaf][at].value
}

// refit returns a copy of a leaf with a little room to grow.
func refit[V any](entries []entry[V]) []entry[V] {
	return append(slices.Grow([]entry[V](nil), len(entries)+min(len(entries)+1, leafGrowth)), entries...)
}

// Delete removes a key, if it is there.
func (m *Map[V]) Delete(key uint64) {
	leaf, at, found := m.search(key)
	if !found {
		return
	}
	switch entries := slices.Delete(m.leaves[leaf], at, at+1); {
	case len(entries) == 0 && len(m.leaves) > 1:
		m.leaves = slices.Delete(m.leaves, leaf, leaf+1)
	case cap(entries) > 2*len(entries)+leafGrowth:
		m.leaves[leaf] = refit(entries)
	default:
		m.leaves[leaf] = entries
	}
}

// Ceiling returns the lowest key that is at least from, and its value as Find does. value is nil if there is none.
func (m *Map[V]) Ceiling(from uint64) (key uint64, value *V) {
	leaf, at, _ := m.search(from)
	if leaf < len(m.leaves) && at == len(m.leaves[leaf]) {
		leaf, at = leaf+1, 0
	}
	if leaf == len(m.leaves) {
		return 0, nil
	}
	e := &m.leaves[leaf][at]
	return e.key, &e.value
}

// All yields the keys in ascending order, with their values. The caller must not add or delete keys meanwhile.
func (m *Map[V]) All() iter.Seq2[uint64, *V] {
	return func(yield func(uint64, *V) bool) {
		for _, entries := range m.leaves {
			for i := range entries {
				if !yield(entries[i].key, &entries[i].value) {
					return
				}
			}
		}
	}
}

// Clone returns a copy that shares no memory with m, except what the values point to.
func (m *Map[V]) Clone() Map[V] {
	leaves := make([][]entry[V], len(m.leaves))
	for i, entries := range m.leaves {
		leaves[i] = slices.Clone(entries)
	}
	return Map[V]{leaves: leaves}
}
