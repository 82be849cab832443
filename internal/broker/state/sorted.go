package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// This file keeps slices sorted. It suits short lists, and those that change at their end. Others need a
// compact.Sorted.

// sortedOnce sorts a list in place, and drops its repeats.
func sortedOnce[T interface {
	comparable
	compact.Ordered[T]
}](list []T) []T {
	slices.SortFunc(list, T.Compare)
	return slices.Compact(list)
}

// insertSorted adds x to a sorted list, unless it is there.
func insertSorted[T any](list []T, x T, compare func(a, b T) int) []T {
	at, found := slices.BinarySearchFunc(list, x, compare)
	if found {
		return list
	}
	return slices.Insert(list, at, x)
}

// deleteSorted removes x from a sorted list, if it is there. It returns nil for an empty list, which frees its memory.
func deleteSorted[T any](list []T, x T, compare func(a, b T) int) []T {
	if at, found := slices.BinarySearchFunc(list, x, compare); found {
		list = slices.Delete(list, at, at+1)
	}
	if len(list) == 0 {
		return nil
	}
	return list
}
