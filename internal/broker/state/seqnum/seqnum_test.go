package seqnum

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestHigherPrioritiesAreDeliveredFirstAndEvictedLast(t *testing.T) {
	for priority, code := range []uint64{4, 3, 2, 1, 0, 15, 14, 13, 12, 11, 11} {
		first, higher := First(uint8(priority)), First(uint8(priority+1))+7
		if first != code<<60|1 || FirstOf(first+7) != first || int(Priority(first)) != min(priority, 9) {
			t.Errorf("priority %d starts at %#x, want the code %d", priority, first, code)
		}
		if priority < 9 && (Compare(higher, first) >= 0 || Compare(EvictionKey(higher), EvictionKey(first)) <= 0) {
			t.Errorf("priorities %d and %d are in the wrong order", priority, priority+1)
		}
	}
}

func TestHeapPopsInDeliveryOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var h, want Heap
	for range 500 {
		seq := First(uint8(r.IntN(10))) + r.Uint64N(100)
		h.Push(seq)
		want = append(want, seq)
	}
	for slices.SortFunc(want, Compare); len(want) > 0; want = want[1:] {
		if len(want) == 200 {
			odd := func(seq uint64) bool { return seq%2 == 1 }
			h.Prune(odd)
			want = slices.Compact(slices.DeleteFunc(want, odd))
		}
		if got, _ := h.Top(); got != want[0] || len(h) != len(want) {
			t.Fatalf("the top of %d is %#x, want %#x of %d", len(h), got, want[0], len(want))
		}
		h.Pop()
	}
}
