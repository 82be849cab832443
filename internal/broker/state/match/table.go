package match

import (
	"slices"

	"github.com/oncemq/oncemq/internal/message/selector"
)

// These limits bound the work of one lookup in a Table.
const (
	maxShapes = 16
	maxPerKey = 1024
)

// Table holds the owners of selectors by their keys. The zero value is empty.
type Table[T comparable] struct {
	shapes []shape[T]
	size   int
}

// shape holds the owners whose keys have the same fields.
type shape[T comparable] struct {
	fields string
	reader *selector.Fields
	byHash map[uint64][]T
}

// Len returns the number of owners.
func (t *Table[T]) Len() int { return t.size }

// Add inserts an owner that is not in the table. It returns false instead if the key is zero, if 1,024 owners have
// one of its hashes, or if the table has 16 other sets of fields.
func (t *Table[T]) Add(key Key, owner T) bool {
	at := t.find(key)
	if at < 0 {
		if key.Fields == "" || len(t.shapes) == maxShapes {
			return false
		}
		at = len(t.shapes)
		t.shapes = append(t.shapes, shape[T]{key.Fields, key.reader(), make(map[uint64][]T)})
	}
	byHash := t.shapes[at].byHash
	if slices.ContainsFunc(key.Hashes, func(hash uint64) bool { return len(byHash[hash]) == maxPerKey }) {
		return false
	}
	for _, hash := range key.Hashes {
		byHash[hash] = append(byHash[hash], owner)
	}
	t.size++
	return true
}

// Remove deletes an owner, which must have been added with that key.
func (t *Table[T]) Remove(key Key, owner T) {
	at := t.find(key)
	byHash := t.shapes[at].byHash
	t.size--
	for _, hash := range key.Hashes {
		if owners := byHash[hash]; len(owners) > 1 {
			i := slices.Index(owners, owner)
			byHash[hash] = slices.Delete(owners, i, i+1)
		} else {
			delete(byHash, hash)
		}
	}
	if len(byHash) == 0 {
		t.shapes = slices.Delete(t.shapes, at, at+1)
	}
}

// AppendCandidates appends the owners whose selectors may match m, in no particular order.
func (t *Table[T]) AppendCandidates(dst []T, m *selector.Message) []T {
	for _, s := range t.shapes {
		if hash, ok := hashOf(s.reader, m); ok {
			dst = append(dst, s.byHash[hash]...)
		}
	}
	return dst
}

func (t *Table[T]) find(key Key) int {
	return slices.IndexFunc(t.shapes, func(s shape[T]) bool { return s.fields == key.Fields })
}
