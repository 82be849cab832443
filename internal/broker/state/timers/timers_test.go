package timers

import (
	"math/rand/v2"
	"testing"
)

type item struct {
	id    int
	key   [2]int64
	index [2]int
}

func (x *item) HeapKey(which int) int64  { return x.key[which] }
func (x *item) Before(other *item) bool  { return x.id < other.id }
func (x *item) HeapIndex(which int) *int { return &x.index[which] }

// Two heaps share their items. After each change, the first item has the lowest key, and ties go to the lowest ID.
func TestHeapKeepsTheEarliestItemFirst(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	heaps, items := [2]Heap[*item]{1: {Which: 1}}, make([]item, 30)
	for range 3000 {
		which, id, remove := r.IntN(2), r.IntN(len(items)), r.IntN(4) == 0
		h, x := &heaps[which], &items[id]
		x.id, x.key[which] = id, r.Int64N(20)
		h.Update(x, remove)
		if remove {
			x.key[which] = 0
		}
		first := &item{key: [2]int64{Never, Never}}
		for i := range items {
			if key := items[i].key[which]; key != 0 && key < first.key[which] {
				first = &items[i]
			}
		}
		if h.Next() != first.key[which] || h.Next() != Never && h.Items[0] != first {
			t.Fatalf("heap %d starts with the key %d, want the item %+v", which, h.Next(), *first)
		}
	}
}
