package kv_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// contents is the expected contents of a State.
type contents map[string]string

func (m contents) put(key, value string) { m[key] = value }

// step makes random changes in a batch and in the model.
func (m contents) step(r *rand.Rand, b *kv.Batch) {
	for range 1 + r.IntN(6) {
		key := fmt.Sprintf("\x00\x00%03d", r.IntN(300))
		_, there := m[key]
		value := string(bytes.Repeat([]byte{byte(r.IntN(256))}, r.IntN(3000)))
		switch k := r.IntN(10); {
		case k < 5 && there:
			b.Put([]byte(key), []byte(value))
			m.put(key, value)
		case k < 5:
			b.Insert([]byte(key), []byte(value))
			m.put(key, value)
		default:
			b.Delete([]byte(key))
			delete(m, key)
		}
	}
	if r.IntN(200) == 0 {
		m.deleteRange(b, r.IntN(150), 150+r.IntN(150))
	}
	if r.IntN(20) > 0 {
		return
	}
	// Delete a range piece by piece, upwards or downwards, with puts in between.
	for at, up := r.IntN(300), r.IntN(2) == 0; r.IntN(6) > 0; {
		n := r.IntN(4)
		if up {
			m.deleteRange(b, at, at+n)
			at += n
		} else {
			m.deleteRange(b, at-n, at)
			at -= n
		}
		at = max(at, 3)
		if r.IntN(3) == 0 {
			key := fmt.Sprintf("\x00\x00%03d", min(at+r.IntN(6), 299))
			b.Put([]byte(key), []byte(key))
			m.put(key, key)
		}
	}
}

func (m contents) deleteRange(b *kv.Batch, low, high int) {
	from, to := fmt.Sprintf("\x00\x00%03d", low), fmt.Sprintf("\x00\x00%03d", high)
	b.DeleteRange([]byte(from), []byte(to))
	for k := range m {
		if k >= from && k < to {
			delete(m, k)
		}
	}
}

// check compares every key using Get, and also using Iterate if all is true.
func (m contents) check(t *testing.T, s *kv.State, all bool) {
	t.Helper()
	for i := range 300 {
		key := fmt.Sprintf("\x00\x00%03d", i)
		want, there := m[key]
		if got, ok, err := s.Get([]byte(key), nil); err != nil || ok != there || string(got) != want {
			t.Fatalf("%q: %d bytes, %v, %v; want %d, %v", key, len(got), ok, err, len(want), there)
		}
	}
	if !all {
		return
	}
	n := 0
	if err := s.Iterate([]byte{0, 0}, func(k, v []byte) bool {
		n++
		if want, ok := m[string(k)]; !ok || want != string(v) {
			t.Fatalf("%q: %d bytes, want %d, %v", k, len(v), len(want), ok)
		}
		return true
	}); err != nil || n != len(m) {
		t.Fatalf("%d keys, %v; want %d", n, err, len(m))
	}
}

// Reads see one consistent state across the buffer, the running spill and Pebble. A crash leaves exactly the
// state of one applied index [6.1].
func TestBufferAndPebbleMatchTheModel(t *testing.T) {
	mem := vfs.NewCrashableMem()
	_, s := dirtest.OpenState(t, mem, kv.StateOptions{MemTableBytes: 512 << 10})
	b := s.NewBatch()
	r := rand.New(rand.NewPCG(1, 2))
	m := contents{}
	var versions []contents // by applied index
	versions = append(versions, contents{})
	for i := uint64(1); i <= testkit.ByForm[uint64](2000, 4000); i++ {
		m.step(r, b)
		testkit.Must(t, s.Apply(b, i))
		c := make(contents, len(m))
		for k, v := range m {
			c[k] = v
		}
		versions = append(versions, c)
		if i%100 == 0 {
			m.check(t, s, i%1000 == 0)
		}
		if i%500 != 77 {
			continue
		}
		d2, err := datadir.Open(datadir.Options{Dir: "/data", FS: testdisk.CrashFS(mem, i, 50), Node: 1})
		testkit.Must(t, err)
		s2, err := d2.OpenState(kv.StateOptions{})
		testkit.Must(t, err)
		versions[s2.AppliedIndex()].check(t, s2, true)
		s2.Close()
		d2.Close()
	}
}

// A key that is inserted and deleted within one buffer never reaches Pebble.
func TestInsertedAndDeletedIsNeverStored(t *testing.T) {
	_, s := dirtest.OpenState(t, vfs.NewCrashableMem(), kv.StateOptions{})
	b := s.NewBatch()
	index := uint64(0)
	apply := func() {
		index++
		testkit.Must(t, s.Apply(b, index))
	}
	for i := range 10_000 {
		b.Insert(fmt.Appendf(nil, "\x00\x00%06d", i), make([]byte, 1000))
		apply()
		b.Delete(fmt.Appendf(nil, "\x00\x00%06d", i))
		apply()
	}
	testkit.Must(t, s.Flush())
	if m := s.DB().Metrics().Total(); m.TableBytesFlushed > 20<<10 {
		t.Fatalf("%d bytes were stored of 10 MB that came and went", m.TableBytesFlushed)
	}
}

func TestShortLivedKeysDoNotFillTheBuffer(t *testing.T) {
	t.Parallel()
	_, s := dirtest.OpenState(t, vfs.NewMem(), kv.StateOptions{SpillInApply: true})
	b := s.NewBatch()
	const count, living = 30_000, 10_000 // the living keys alone would fill a buffer that did not grow
	for i := range count + living {
		if i < count {
			b.Insert(fmt.Appendf(nil, "\x00\x00%06d", i), []byte{1})
		}
		if i >= living {
			b.Delete(fmt.Appendf(nil, "\x00\x00%06d", i-living))
		}
		testkit.Must(t, s.Apply(b, uint64(i+1)))
	}
	testkit.Must(t, s.Flush())
	if points, _ := s.Tombstones(); points > 0 {
		t.Errorf("%d keys reached Pebble", points)
	}
}

func TestOneSpillOfShortLivedKeysCausesNoMore(t *testing.T) {
	t.Parallel()
	_, s := dirtest.OpenState(t, vfs.NewMem(), kv.StateOptions{SpillInApply: true})
	b := s.NewBatch()
	const count, living = 40_000, 10_000
	for i := range count + living {
		if i < count {
			b.Insert(fmt.Appendf(nil, "\x00\x00%06d", i), []byte{1})
		}
		if i >= living {
			b.Delete(fmt.Appendf(nil, "\x00\x00%06d", i-living))
		}
		testkit.Must(t, s.Apply(b, uint64(i+1)))
		if i == living {
			testkit.Must(t, s.Flush())
		}
	}
	testkit.Must(t, s.Flush())
	if points, _ := s.Tombstones(); points > living {
		t.Errorf("%d keys reached Pebble, and the one spill had %d", points, living)
	}
}

// A concurrent reader always finds an unchanged key, while that moves from the buffer to Pebble.
func TestReadersWhileApplying(t *testing.T) {
	_, s := dirtest.OpenState(t, vfs.NewCrashableMem(), kv.StateOptions{})
	b := s.NewBatch()
	kept := func(i uint64) []byte { return fmt.Appendf(nil, "\x00\x00kept%06d", i) }
	told := make(chan uint64, 1<<16)
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for i := range told {
				if v, ok, err := s.Get(kept(i), nil); !ok || err != nil || len(v) != 500 {
					t.Errorf("key %d: %v %v, %d bytes", i, ok, err, len(v))
					return
				}
			}
		})
	}
	for i := uint64(1); i <= 20_000; i++ {
		b.Insert(kept(i), make([]byte, 500))
		b.Put([]byte("\x00\x00hot"), make([]byte, 100))
		testkit.Must(t, s.Apply(b, i))
		told <- i - i/3
	}
	close(told)
	wg.Wait()
}
