package compact

import (
	"iter"
	"slices"
	"sort"
)

// Ordered is an element of a Sorted. Compare returns 0 only for the element itself.
type Ordered[T any] interface{ Compare(T) int }

// Sorted is an ordered set that can be read from any position. A change moves at most maxLeaf elements.
type Sorted[T Ordered[T]] struct {
	leaves [][]T // sorted; none is empty
	count  int
}

// Len returns the number of elements.
func (s *Sorted[T]) Len() int { return s.count }

// search returns the place at which x is or belongs. The set must not be empty.
func (s *Sorted[T]) search(x T) (leaf, at int, found bool) {
	leaf = sort.Search(len(s.leaves)-1, func(i int) bool { return s.leaves[i+1][0].Compare(x) > 0 })
	at, found = slices.BinarySearchFunc(s.leaves[leaf], x, T.Compare)
	return leaf, at, found
}

// Add adds x, unless the set has it.
func (s *Sorted[T]) Add(x T) {
	if s.count == 0 {
		s.leaves, s.count = [][]T{{x}}, 1
		return
	}
	leaf, at, found := s.search(x)
	if found {
		return
	}
	s.count++
	all := slices.Insert(s.leaves[leaf], at, x)
	s.leaves[leaf] = all
	if len(all) == maxLeaf {
		s.leaves = slices.Replace(s.leaves, leaf, leaf+1, slices.Clone(all[:maxLeaf/2]), slices.Clone(all[maxLeaf/2:]))
	}
}

// Remove removes x, if the set has it.
func (s *Sorted[T]) Remove(x T) {
	if s.count == 0 {
		return
	}
	leaf, at, found := s.search(x)
	if !found {
		return
	}
	s.count--
	switch rest := slices.Delete(s.leaves[leaf], at, at+1); {
	case len(rest) == 0:
		s.leaves = slices.Delete(s.leaves, leaf, leaf+1)
	case cap(rest) > 4*len(rest)+leafGrowth:
		s.leaves[leaf] = slices.Clone(rest)
	default:
		s.leaves[leaf] = rest
	}
}

// From yields the elements in ascending order, except the first skip. The set may be nil, and must not change
// meanwhile.
func (s *Sorted[T]) From(skip int) iter.Seq[T] {
	return func(yield func(T) bool) {
		if s == nil {
			return
		}
		left := skip
		for _, leaf := range s.leaves {
			skipped := min(left, len(leaf))
			left -= skipped
			for _, x := range leaf[skipped:] {
				if !yield(x) {
					return
				}
			}
		}
	}
}
