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

// Len returns the number of elements. The set may be nil.
func (s *Sorted[T]) Len() int {
	if s == nil {
		return 0
	}
	return s.count
}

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

// Seek is like From, but starts at the first element for which reached is true. reached must also be true for all
// later elements.
func (s *Sorted[T]) Seek(reached func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		first := sort.Search(len(s.leaves), func(i int) bool { return reached(s.leaves[i][len(s.leaves[i])-1]) })
		for _, leaf := range s.leaves[first:] {
			for _, x := range leaf[sort.Search(len(leaf), func(i int) bool { return reached(leaf[i]) }):] {
				if !yield(x) {
					return
				}
			}
		}
	}
}

// Groups holds a sorted set for each key. The zero value is empty.
type Groups[K comparable, T Ordered[T]] struct {
	byKey map[K]*Sorted[T] // none is empty
}

// Of returns the set of a key, or nil if that is empty. The caller must not change it.
func (g *Groups[K, T]) Of(key K) *Sorted[T] { return g.byKey[key] }

// AppendTo appends the elements of a key in ascending order.
func (g *Groups[K, T]) AppendTo(dst []T, key K) []T {
	return slices.AppendSeq(dst, g.byKey[key].From(0))
}

// Len returns the number of keys that have elements.
func (g *Groups[K, T]) Len() int { return len(g.byKey) }

// Add adds x to the set of a key.
func (g *Groups[K, T]) Add(key K, x T) {
	if g.byKey == nil {
		g.byKey = make(map[K]*Sorted[T])
	}
	if g.byKey[key] == nil {
		g.byKey[key] = new(Sorted[T])
	}
	g.byKey[key].Add(x)
}

// Remove removes x from the set of a key, if it is there.
func (g *Groups[K, T]) Remove(key K, x T) {
	set := g.byKey[key]
	if set == nil {
		return
	}
	set.Remove(x)
	if set.count == 0 {
		delete(g.byKey, key)
	}
}
