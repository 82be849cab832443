package gateway

import (
	"bytes"
	"maps"
	"slices"
)

// Work on several links or transactions reaches the log and the wire in the order of their numbers. Go's map order
// varies, and the simulator must be able to repeat a run.

// inOrder returns a map's values by rising key.
func inOrder[V any](m map[uint32]V) []V {
	list := make([]V, 0, len(m))
	for _, n := range slices.Sorted(maps.Keys(m)) {
		list = append(list, m[n])
	}
	return list
}

// inOrder returns the transactions by rising ID.
func (all *txTable) inOrder() []*Tx {
	return slices.SortedFunc(maps.Values(all.byID), func(a, b *Tx) int { return bytes.Compare(a.id[:], b.id[:]) })
}
