package seqnum

import (
	"slices"
	"testing"
)

func TestSetKeepsDeliveryOrder(t *testing.T) {
	want := []uint64{First(9) + 700, First(4), First(4) + 1, First(4) + 63, First(0) + 5}
	var s Set
	for _, seq := range slices.Backward(want) {
		s.Add(seq)
		s.Add(seq)
	}
	if got := slices.Collect(s.All()); !slices.Equal(got, want) || s.Len() != 5 {
		t.Fatalf("got %d numbers: %x", s.Len(), got)
	}
	if seq, _ := s.FirstLike(First(4) + 900); seq != First(4) {
		t.Errorf("priority 4 starts at %x", seq)
	}
	if seq, ok := s.FirstLike(First(5)); ok {
		t.Errorf("priority 5 starts at %x", seq)
	}
	clone := s.Clone()
	for _, seq := range want {
		if first, _ := s.First(); first != seq || !s.Remove(seq) || s.Remove(seq) || s.Has(seq) || !clone.Has(seq) {
			t.Fatalf("removing %x, with %x first", seq, first)
		}
	}
}
