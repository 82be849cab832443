package compact

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMapAgreesWithBuiltInMapAsItGrowsAndEmpties(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var m Map[int]
	want := make(map[uint64]int)
	for _, addPercent := range []int{90, 50, 0, 10} {
		for i := range 30_000 {
			if key := r.Uint64N(2000); r.IntN(100) < addPercent {
				*m.Ensure(key), want[key] = i, i
			} else {
				m.Delete(key)
				delete(want, key)
			}
		}
		keys := slices.Sorted(maps.Keys(want))
		for from := range uint64(2001) {
			at, found := slices.BinarySearch(keys, from)
			key, value := m.Ceiling(from)
			if found != (m.Find(from) != nil) || (value == nil) != (at == len(keys)) || value != nil && key != keys[at] {
				t.Fatalf("from %d: got %d, %v", from, key, value)
			}
		}
		clone := m.Clone()
		got := make(map[uint64]int)
		for key, value := range clone.All() {
			got[key] = *value
		}
		if !maps.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestCountsKeepEachPlaceApart(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var c Counts
	var want [Places]uint32
	for range 2000 {
		place := r.IntN(Places)
		if got := c.Get(place); got != want[place] {
			t.Fatalf("place %d has %d, want %d", place, got, want[place])
		}
		want[place] = r.Uint32() >> r.IntN(33)
		c.Set(place, want[place])
	}
}

func TestScheduleIsNeverLate(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var s Schedule
	pending := make(map[int]uint64)
	for range 20_000 {
		if len(pending) == 0 || r.IntN(5) < 3 {
			e := Event{r.Uint64N(100), r.IntN(Places)}
			pending[e.Place] = e.At
			s.Add(e)
			continue
		}
		if first, ok := s.First(); !ok || first.At > slices.Min(slices.Collect(maps.Values(pending))) {
			t.Fatalf("the first event is %v, %v of %v", first, ok, pending)
		}
		if e := s.Pop(); e.Place != Rest {
			delete(pending, e.Place)
			continue
		}
		for _, place := range slices.Sorted(maps.Keys(pending)) {
			s.Add(Event{pending[place], place})
		}
	}
}
