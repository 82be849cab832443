package state

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/state/slab"
)

func numberedHash(n uint64) (hash idHash) {
	binary.BigEndian.PutUint64(hash[:], n)
	return hash
}

func TestIDIndexAgreesWithAMap(t *testing.T) {
	const hashes = 20_000
	random := rand.New(rand.NewPCG(1, 2))
	var index idIndex
	var ids slab.Slab[duplicateID]
	var stored []uint32
	model := make(map[idHash]uint32)
	for step := range 10 * hashes {
		hash := numberedHash(random.Uint64N(hashes))
		if got := index.find(&ids, hash); got != model[hash] || index.count != len(model) {
			t.Fatalf("step %d: found %d among %d, want %d among %d", step, got, index.count, model[hash], len(model))
		}
		i := ids.Alloc()
		ids.At(i).hash, model[hash] = hash, i
		index.put(&ids, i)
		if stored = append(stored, i); len(stored) > hashes/2 {
			oldest := ids.At(stored[0]).hash
			if index.remove(oldest, stored[0]); model[oldest] == stored[0] {
				delete(model, oldest)
			}
			ids.Release(stored[0])
			stored = stored[1:]
		}
	}
}

// BenchmarkNewID looks up and adds IDs, of which the last two million are kept.
func BenchmarkNewID(b *testing.B) {
	const kept = 2_000_000
	b.Run("index", func(b *testing.B) {
		var index idIndex
		var ids slab.Slab[duplicateID]
		for n := uint64(0); b.Loop(); n++ {
			if n%kept == 0 {
				index, ids = idIndex{}, slab.Slab[duplicateID]{}
			}
			if hash := numberedHash(n); index.find(&ids, hash) == 0 {
				i := ids.Alloc()
				ids.At(i).hash = hash
				index.put(&ids, i)
			}
		}
	})
	b.Run("map", func(b *testing.B) {
		var index map[idHash]uint32
		var ids slab.Slab[duplicateID]
		for n := uint64(0); b.Loop(); n++ {
			if n%kept == 0 {
				index, ids = make(map[idHash]uint32), slab.Slab[duplicateID]{}
			}
			if hash := numberedHash(n); index[hash] == 0 {
				i := ids.Alloc()
				ids.At(i).hash, index[hash] = hash, i
			}
		}
	})
}
