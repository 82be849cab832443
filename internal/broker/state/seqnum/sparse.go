package seqnum

import (
	"cmp"
	"math/bits"
	"slices"
)

// Sparse is an ordered set of numbers that lie in clusters. The zero value is empty.
type Sparse struct {
	words []sparseWord // sorted by first; none is empty
}

// sparseWord has a bit for each of the 64 numbers from first on.
type sparseWord struct{ first, bits uint64 }

// Add inserts a number.
func (s *Sparse) Add(n uint64) {
	at, found := s.find(n)
	if !found {
		s.words = slices.Insert(s.words, at, sparseWord{first: n &^ 63})
	}
	s.words[at].bits |= 1 << (n & 63)
}

// Remove deletes a number, which must be in the set.
func (s *Sparse) Remove(n uint64) {
	at, _ := s.find(n)
	s.words[at].bits &^= 1 << (n & 63)
	if s.words[at].bits == 0 {
		s.words = slices.Delete(s.words, at, at+1)
	}
}

// Next returns the lowest member that is at least n. ok is false if there is none.
func (s *Sparse) Next(n uint64) (next uint64, ok bool) {
	at, _ := s.find(n)
	for _, w := range s.words[at:] {
		from := max(n, w.first)
		if rest := w.bits >> (from & 63); rest != 0 {
			return from + uint64(bits.TrailingZeros64(rest)), true
		}
	}
	return 0, false
}

func (s *Sparse) find(n uint64) (at int, found bool) {
	return slices.BinarySearchFunc(s.words, n&^63,
		func(w sparseWord, first uint64) int { return cmp.Compare(w.first, first) })
}
