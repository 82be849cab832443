package kv_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// runKeys is how many numbers each of the two queues of a runModel has.
const runKeys = 800

var runLayout = kv.Layout{Numbered: []kv.Numbered{{Prefix: []byte("\x00\x00m"), KeyBytes: 3 + 1 + 8}}}

// runKey is the key of a number in a queue.
func runKey(queue, n int) []byte {
	return binary.BigEndian.AppendUint64([]byte{0, 0, 'm', byte(queue)}, uint64(n))
}

// runModel makes the same random changes to a batch and to a map.
type runModel struct {
	contents
	rng   *rand.Rand
	batch kv.Batch
}

// bound returns a key, the key just after it, or a prefix of it.
func (m *runModel) bound(queue, n int) []byte {
	switch key := runKey(queue, n); m.rng.IntN(12) {
	case 0:
		return append(key, 0)
	case 1:
		return key[:2+m.rng.IntN(len(key)-2)]
	default:
		return key
	}
}

func (m *runModel) set(key []byte) {
	value := bytes.Repeat([]byte{byte(m.rng.Uint32())}, []int{0, 5, 20, 20, 20, 100, 512, 513}[m.rng.IntN(8)])
	if _, there := m.contents[string(key)]; there || m.rng.IntN(50) == 0 {
		m.batch.Put(key, value)
	} else {
		m.batch.Insert(key, value)
	}
	m.put(string(key), string(value))
}

func (m *runModel) change() {
	queue, from := m.rng.IntN(2), m.rng.IntN(runKeys)
	to := min(runKeys, from+1+m.rng.IntN([]int{2, 10, 200, 2 * runKeys}[m.rng.IntN(4)]))
	kind, stride := m.rng.IntN(10), []int{1, 1, 1, 7}[m.rng.IntN(4)]
	if kind < 2 {
		low, high := m.bound(queue, from), m.bound(queue+m.rng.IntN(10)/9, to)
		m.batch.DeleteRange(low, high)
		maps.DeleteFunc(m.contents, func(key, _ string) bool { return key >= string(low) && key < string(high) })
		return
	}
	for n := from; n < to; n += stride {
		if key := runKey(queue, n); kind < 7 {
			m.set(key)
		} else {
			m.batch.Delete(key)
			delete(m.contents, string(key))
		}
	}
	m.set([]byte{0, 0, 'l' + 2*byte(queue)}) // plain keys on both sides
}

func (m *runModel) checkGet(t *testing.T, s *kv.State) {
	t.Helper()
	for i := range 2 * runKeys {
		key := runKey(i/runKeys, i%runKeys)
		want, there := m.contents[string(key)]
		if got, ok, err := s.Get(key, nil); err != nil || ok != there || string(got) != want {
			t.Fatalf("key %x: %d bytes, %v, %v; want %d, %v", key, len(got), ok, err, len(want), there)
		}
	}
}

func (m *runModel) checkRange(t *testing.T, s *kv.State, from, to []byte) {
	t.Helper()
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(m.contents)), func(key string) bool {
		return key < string(from) || key >= string(to)
	})
	var got []string
	err := s.IterateRange(from, to, func(key, value []byte) bool {
		got = append(got, string(key))
		return string(value) == m.contents[string(key)]
	})
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("%x to %x: %d keys, or other ones; want %d; %v", from, to, len(got), len(want), err)
	}
}

// Reads see one consistent state across runs, the buffer, and single keys from before runs were allowed. That
// also holds after a restart without a Layout.
func TestRunsMatchTheModel(t *testing.T) {
	t.Parallel()
	files := vfs.NewMem()
	open := func(layout kv.Layout) *kv.State {
		s, err := kv.Open(files, "/", kv.StateOptions{Layout: layout, MemTableBytes: 1 << 20})
		testkit.Must(t, err)
		return s
	}
	s, m := open(runLayout), &runModel{contents: contents{}, rng: rand.New(rand.NewPCG(1, 2))}
	defer func() { _ = s.Close() }()
	for index := uint64(1); index <= 600; index++ {
		if index > 60 {
			m.batch.From(index, 1, nil)
		}
		m.change()
		testkit.Must(t, s.Apply(&m.batch, index))
		if m.rng.IntN(3) == 0 {
			m.checkRange(t, s, m.bound(0, m.rng.IntN(runKeys)), m.bound(m.rng.IntN(2), m.rng.IntN(runKeys)))
		}
		if m.rng.IntN(6) == 0 {
			m.checkGet(t, s)
		}
		if runs := countKeys(t, s, "\xFF\xFFr", "\xFF\xFFs"); index <= 60 && runs > 0 {
			t.Fatalf("%d runs before they were allowed", runs)
		}
		if index%200 == 0 {
			testkit.Must(t, s.Flush())
			_ = s.Close()
			s = open(kv.Layout{})
			m.checkRange(t, s, nil, []byte{1})
		}
	}
}

// countKeys counts Pebble's keys from <= key < to.
func countKeys(t *testing.T, s *kv.State, from, to string) (n int) {
	t.Helper()
	bounds := &pebble.IterOptions{UpperBound: []byte(to)}
	if from != "" { // under the race detector, Pebble sometimes panics on a bound that is empty but not nil
		bounds.LowerBound = []byte(from)
	}
	it, err := s.DB().NewIter(bounds)
	testkit.Must(t, err)
	for it.First(); it.Valid(); it.Next() {
		n++
	}
	testkit.Must(t, it.Close())
	return n
}

// Pebble gets one key per 64 values, and almost no deletions, in whatever order the consumers acknowledge.
func TestFillingAndDrainingWriteFewKeys(t *testing.T) {
	b, _ := newBulk(t)
	const count, consumers = 1280, 16
	b.Insert(0, count)
	b.Must(b.S.Flush())
	if keys := countKeys(t, b.S, "", "\xFF\xFF\xFF"); keys > count/64+3 {
		t.Errorf("%d keys for %d values", keys, count)
	}
	for consumer := range uint64(consumers) {
		b.Commit([]byte("accept"), func(batch *kv.Batch) {
			for n := 3 + consumer; n < count-3; n += consumers {
				batch.Delete(dirtest.BulkKey(n))
			}
		})
	}
	b.Must(b.S.Flush())
	b.Holds(0, 1, 2, count-3, count-2, count-1)
	if points, ranges := b.S.Tombstones(); points != 0 || ranges != 2 {
		t.Errorf("%d single deletions and %d ranges, want 0 and 2", points, ranges)
	}
}

func TestConsecutiveSingleKeysAreDeletedAsOneRange(t *testing.T) {
	t.Parallel()
	_, s := dirtest.OpenState(t, vfs.NewMem(), kv.StateOptions{Layout: runLayout, SpillInApply: true})
	b := s.NewBatch()
	for n := 1; n < 199; n++ {
		if n != 100 && n != 110 {
			b.Delete(runKey(0, n))
		}
	}
	if err := s.Apply(b, 1); err != nil || s.Flush() != nil {
		t.Fatal(err)
	}
	if points, ranges := s.Tombstones(); points != 9 || ranges != 2 {
		t.Errorf("%d single deletions and %d ranges, want 9 and 2", points, ranges)
	}
}

// BenchmarkFillAndDrain measures the cost of storing and consuming a message with a record and a small body. 16
// consumers take 50 each in turn.
func BenchmarkFillAndDrain(b *testing.B) {
	for _, runs := range []bool{false, true} {
		b.Run(fmt.Sprint("runs=", runs), func(b *testing.B) {
			const turn = 16 * 50
			s, err := kv.Open(vfs.Default, b.TempDir(), kv.StateOptions{Layout: runLayout, SpillInApply: true})
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = s.Close() }()
			batch, value, key := s.NewBatch(), make([]byte, 25), runKey(0, 0)
			each := func(do func()) {
				for from := 0; from < b.N; from += turn {
					if runs {
						batch.From(1, 1, nil)
					}
					for i := range 2 * turn {
						key[3] = byte(i % 2)
						binary.BigEndian.PutUint64(key[4:], uint64(from+i/2%50*16+i/2/50))
						do()
					}
					if err := s.Apply(batch, s.AppliedIndex()+1); err != nil {
						b.Fatal(err)
					}
				}
				if err := s.Flush(); err != nil {
					b.Fatal(err)
				}
			}
			each(func() { batch.Insert(key, value) })
			each(func() {
				if _, ok, err := s.Get(key, value[:0]); !ok {
					b.Fatal(err)
				}
				batch.Delete(key)
			})
		})
	}
}

// changeInTurn makes rounds batches. Each changes one more key in each of many blocks, as that many queues or
// consumers do. It returns the number of operations that reached Pebble.
func changeInTurn(t *testing.T, s *kv.State, blocks, rounds int, change func(b *kv.Batch, key []byte)) int {
	t.Helper()
	before, b := s.PebbleOperations(), s.NewBatch()
	for round := range rounds {
		for block := range blocks {
			change(b, runKey(0, 64*block+round))
			if block%100 == 99 {
				b.From(1, 1, nil)
				testkit.Must(t, s.Apply(b, s.AppliedIndex()+1))
			}
		}
	}
	testkit.Must(t, s.Flush())
	return s.PebbleOperations() - before
}

func TestScatteredChangesShareWritesOfRuns(t *testing.T) {
	t.Parallel()
	const blocks, rounds = 10_000, 8
	_, s := dirtest.OpenState(t, vfs.NewMem(), kv.StateOptions{Layout: runLayout, SpillInApply: true})
	insert := func(b *kv.Batch, key []byte) { b.Insert(key, key) }
	if n := changeInTurn(t, s, blocks, rounds, insert); n > 2*blocks {
		t.Errorf("%d operations stored %d keys in each of %d blocks", n, rounds, blocks)
	}
	if n := changeInTurn(t, s, blocks, rounds-1, (*kv.Batch).Delete); n > 2*blocks {
		t.Errorf("%d operations deleted %d keys in each of %d blocks", n, rounds-1, blocks)
	}
	for block := range blocks {
		key := runKey(0, 64*block+rounds-1)
		if value, ok, err := s.Get(key, nil); !ok || err != nil || !bytes.Equal(value, key) {
			t.Fatalf("key %x: %x, %v, %v", key, value, ok, err)
		}
	}
}

// The write buffer grows only for scattered changes, and never beyond the size of a memtable.
func TestBufferGrowsOnlyForScatteredChanges(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stride, least, most int
		deleteRange         bool
	}{
		"consecutive":            {stride: 1, least: 1 << 19, most: 1 << 20},
		"scattered":              {stride: 64, least: 2 << 20, most: 4 << 20},
		"scattered with a range": {stride: 64, least: 1 << 19, most: 1 << 20, deleteRange: true},
	} {
		opts := kv.StateOptions{Layout: runLayout, SpillInApply: true, MemTableBytes: 4 << 20}
		_, s := dirtest.OpenState(t, vfs.NewMem(), opts)
		b, largest := s.NewBatch(), 0
		if c.deleteRange {
			b.DeleteRange(runKey(1, 0), runKey(1, 64))
		}
		for n := 0; s.BufferBytes() >= largest && largest <= c.most; n++ {
			largest = s.BufferBytes()
			b.Insert(runKey(0, n*c.stride), make([]byte, 100))
			testkit.Must(t, s.Apply(b, uint64(n+1)))
		}
		if largest <= c.least || largest > c.most {
			t.Errorf("%s: the buffer grew to %d bytes, want %d to %d", name, largest, c.least, c.most)
		}
	}
}
