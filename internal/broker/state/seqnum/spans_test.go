package seqnum

import (
	"slices"
	"testing"
)

func TestSpansStayBoundedAndLoseNoNumber(t *testing.T) {
	high, low := First(9), First(0)
	var s Spans
	for _, seq := range []uint64{7, 5, low, 6, high, 20} {
		s.Add(Span{seq, seq + 1}, 3)
	}
	if want := (Spans{{high, high + 1}, {5, 8}, {20, low + 1}}); !slices.Equal(s, want) {
		t.Fatalf("got %x, want %x", s, want)
	}
	s.DropBefore(6)
	if want := (Spans{{6, 8}, {20, low + 1}}); !slices.Equal(s, want) {
		t.Fatalf("got %x, want %x", s, want)
	}
}
