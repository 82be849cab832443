package compact

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

type number int

func (n number) Compare(other number) int { return cmp.Compare(n, other) }

func TestSortedAgreesWithAMap(t *testing.T) {
	const universe = 8 * maxLeaf
	var s Sorted[number]
	model, r := map[number]bool{}, rand.New(rand.NewPCG(1, 2))
	for _, addPercent := range []int{90, 50, 0, 0, 0, 60} {
		for range 4 * universe {
			if n := number(r.IntN(universe)); r.IntN(100) < addPercent {
				s.Add(n)
				model[n] = true
			} else {
				s.Remove(n)
				delete(model, n)
			}
		}
		want := slices.Sorted(maps.Keys(model))
		for _, skip := range []int{0, 1, len(want) / 2, len(want), len(want) + 1} {
			got := slices.Collect(s.From(skip))
			if s.Len() != len(want) || !slices.Equal(got, want[min(skip, len(want)):]) {
				t.Fatalf("from %d of %d: got %d elements of %d", skip, len(want), len(got), s.Len())
			}
			sought := slices.Collect(s.Seek(func(n number) bool { return len(got) > 0 && n >= got[0] }))
			if !slices.Equal(sought, got) {
				t.Fatalf("seeking element %d of %d: got %d elements", skip, len(want), len(sought))
			}
		}
	}
}
