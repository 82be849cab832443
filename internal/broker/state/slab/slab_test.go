package slab

import (
	"maps"
	"slices"
	"testing"
)

// Each allocation is a distinct zero value, unused values are reused, and empty blocks are freed.
func TestSlabReusesAndFreesBlocks(t *testing.T) {
	var s Slab[uint64]
	seen := make(map[uint32]uint64)
	next := uint64(1)
	fill := func(n int) {
		for range n {
			i := s.Alloc()
			if _, taken := seen[i]; taken || i == 0 || *s.At(i) != 0 {
				t.Fatalf("index %d: taken %v, %+v", i, taken, *s.At(i))
			}
			*s.At(i), seen[i] = next, next
			next++
		}
	}
	blocks := func() (n int) {
		for _, b := range s.blocks {
			if b != nil {
				n++
			}
		}
		return n
	}
	for round := range 5 {
		fill(20 * blockSize)
		all := slices.Sorted(maps.Keys(seen))
		for _, i := range all {
			if *s.At(i) != seen[i] {
				t.Fatalf("index %d was overwritten", i)
			}
		}
		if n := blocks(); n > len(seen)/blockSize+3 {
			t.Fatalf("%d blocks for %d values", n, len(seen))
		}
		// Empty most blocks, and release every second value of the rest.
		for k, i := range all {
			if k < 18*blockSize || k%2 == round%2 {
				s.Release(i)
				delete(seen, i)
			}
		}
		if n := blocks(); s.Len() != len(seen) || n > len(seen)/(blockSize/2)+2 {
			t.Fatalf("%d blocks for %d values, %d counted", n, len(seen), s.Len())
		}
	}
	for i := range seen {
		s.Release(i)
	}
	if s.Len() != 0 || blocks() > 1 || len(s.open) > len(s.blocks) {
		t.Fatalf("%d values, %d blocks, %d open of %d", s.Len(), blocks(), len(s.open), len(s.blocks))
	}
}
