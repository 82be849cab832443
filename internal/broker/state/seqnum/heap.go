package seqnum

import "slices"

// Heap is a min-heap of sequence numbers in delivery order. It has no way to remove a number from the middle. Callers
// leave such stale numbers in place, skip them when they reach the top, and call Prune when there are too many.
type Heap []uint64

// Top returns the number that is delivered first. ok is false if the heap is empty.
func (h Heap) Top() (seq uint64, ok bool) {
	if len(h) == 0 {
		return 0, false
	}
	return h[0], true
}

// Push adds a number.
func (h *Heap) Push(seq uint64) {
	a := append(*h, seq)
	i := len(a) - 1
	for ; i > 0 && Order(seq) < Order(a[(i-1)/2]); i = (i - 1) / 2 {
		a[i] = a[(i-1)/2]
	}
	a[i], *h = seq, a
}

// Pop removes the top number. The heap must not be empty.
func (h *Heap) Pop() {
	a, last := (*h)[:len(*h)-1], (*h)[len(*h)-1]
	*h = a
	if len(a) == 0 {
		return
	}
	i := 0
	for child := 1; child < len(a); i, child = child, 2*child+1 {
		if child+1 < len(a) && Order(a[child+1]) < Order(a[child]) {
			child++
		}
		if Order(last) <= Order(a[child]) {
			break
		}
		a[i] = a[child]
	}
	a[i] = last
}

// Prune removes the numbers for which stale returns true, and all repeats.
func (h *Heap) Prune(stale func(seq uint64) bool) {
	a := slices.DeleteFunc(*h, stale)
	slices.SortFunc(a, Compare) // a sorted slice is a heap
	*h = slices.Compact(a)
}
