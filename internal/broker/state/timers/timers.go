// Package timers provides a min-heap of objects that wait for a time, or are ordered by some other number. Each object
// records its own index in the heap, so it can be moved or removed in logarithmic time. Ties are broken by identity,
// so every replica takes the objects out in the same order, whatever order they were added in.
package timers

import "math"

// Never is a time that is never reached.
const Never = math.MaxInt64

// Item is an object that can be in a Heap. It can be in several at once if they have different values of Which.
type Item[T any] interface {
	// HeapKey returns the object's time or rank in that heap, or 0 if it does not belong there.
	HeapKey(which int) int64
	// Before breaks ties between equal keys. It must be a total order.
	Before(other T) bool
	// HeapIndex returns the field in which that heap stores the object's index + 1, or 0 while it is not there.
	HeapIndex(which int) *int
}

// Heap orders items by their key. The zero Heap is empty and ready for use.
type Heap[T Item[T]] struct {
	// Which selects the key and the index field that this heap uses.
	Which int
	// Items is in heap order, so Items[0] has the lowest key.
	Items []T
}

// Next returns the lowest key, or Never if the heap is empty.
func (h *Heap[T]) Next() int64 {
	if len(h.Items) == 0 {
		return Never
	}
	return h.Items[0].HeapKey(h.Which)
}

// Update adds x to the heap, or moves it after its key has changed. It removes x if remove is true or its key is 0.
func (h *Heap[T]) Update(x T, remove bool) {
	at := x.HeapIndex(h.Which)
	i := *at - 1
	if remove || x.HeapKey(h.Which) == 0 {
		if i < 0 {
			return
		}
		last := len(h.Items) - 1
		h.swap(i, last)
		clear(h.Items[last:])
		h.Items = h.Items[:last]
		*at = 0
		if i < last {
			h.fix(i)
		}
		return
	}
	if i < 0 {
		h.Items = append(h.Items, x)
		i = len(h.Items) - 1
		*at = i + 1
	}
	h.fix(i)
}

func (h *Heap[T]) less(i, j int) bool {
	a, b := h.Items[i], h.Items[j]
	if x, y := a.HeapKey(h.Which), b.HeapKey(h.Which); x != y {
		return x < y
	}
	return a.Before(b)
}

func (h *Heap[T]) swap(i, j int) {
	h.Items[i], h.Items[j] = h.Items[j], h.Items[i]
	*h.Items[i].HeapIndex(h.Which), *h.Items[j].HeapIndex(h.Which) = i+1, j+1
}

// fix moves the item at index i up or down until the heap is in order again.
func (h *Heap[T]) fix(i int) {
	for i > 0 && h.less(i, (i-1)/2) {
		h.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	for {
		child := 2*i + 1
		if child+1 < len(h.Items) && h.less(child+1, child) {
			child++
		}
		if child >= len(h.Items) || !h.less(child, i) {
			return
		}
		h.swap(i, child)
		i = child
	}
}
