package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Get returns the latest value regardless of what was read ahead, also with longer keys between the neighbours
// and with values too large for a page.
func TestReadAhead(t *testing.T) {
	s := aheadState(t)
	rng, model := rand.New(rand.NewPCG(1, 2)), map[string][]byte{}
	randomKey := func() []byte {
		key := []byte{0, 1, 'm', byte(rng.IntN(2)), byte(200 + rng.IntN(56))}
		if rng.IntN(100) == 0 {
			key = append(key, 7)
		}
		return key
	}
	ahead := 0
	for index := uint64(1); index <= 400; index++ {
		var b Batch
		for range rng.IntN(12) {
			switch key, n := randomKey(), rng.IntN(200); {
			case n == 0:
				to := append(key[:4:4], 255)
				b.DeleteRange(key[:4], to)
				for k := range model {
					if k >= string(key[:4]) && k < string(to) {
						delete(model, k)
					}
				}
			case n < 80:
				b.Delete(key)
				delete(model, string(key))
			default:
				value := bytes.Repeat(fmt.Append(nil, index), []int{0, 1, 1, 1, 100, 100, 100, 6000}[n%8])
				b.Put(key, value)
				model[string(key)] = value
			}
		}
		s.mu.Lock()
		err := s.spillAll()
		s.mu.Unlock()
		if err != nil || s.Apply(&b, index) != nil {
			t.Fatal(err)
		}
		for range 30 {
			key := randomKey()
			want, there := model[string(key)]
			if got, ok, err := s.Get(key, []byte(">")); err != nil || ok != there || string(got) != ">"+string(want) {
				t.Fatalf("entry %d, key %x: %.20q, %v, %v; want %.20q, %v", index, key, got, ok, err, want, there)
			}
		}
		if rng.IntN(20) == 0 { // invalidated keys stay uncached, so drop the pages now and then
			s.ahead.pages = nil
		}
		for i := range s.ahead.pages {
			if p := &s.ahead.pages[i]; p.known&p.exists != 0 {
				ahead++
			}
		}
	}
	if ahead < 100 {
		t.Errorf("only %d times a page had something", ahead)
	}
}

// A page is discarded if a spill finished while it was being read.
func TestReadAheadDiscardsPageDuringSpill(t *testing.T) {
	s, key := aheadState(t), []byte{0, 1, 'm', 1}
	store := func(index uint64, value string) {
		var b Batch
		b.Put(key, []byte(value))
		testkit.Must(t, errors.Join(s.Apply(&b, index), s.Flush()))
	}
	store(1, "old")
	for range 2 {
		if _, _, _, err := s.ahead.get(key, nil, func(p *page) error { defer store(2, "new"); return s.readPage(p) }); err != nil {
			t.Fatal(err)
		}
	}
	if got, _, err := s.Get(key, nil); string(got) != "new" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// BenchmarkDrain reads and deletes flushed messages of 1 KiB, in the order of 16 consumers that take 50 each in
// turn.
func BenchmarkDrain(b *testing.B) {
	const turn = 16 * 50
	key := func(kind byte, n int) []byte {
		return binary.BigEndian.AppendUint64([]byte{0, 1, kind, 0, 0, 0, 0, 0, 0, 0, 1}, uint64(n))
	}
	for _, pages := range []int{0, 512} {
		b.Run(fmt.Sprint("pages=", pages), func(b *testing.B) {
			s, body, index := aheadState(b), make([]byte, 1024), uint64(0)
			s.ahead.slots = pages
			var batch Batch
			each := func(do func(n int)) {
				for from := 0; from < b.N; from += turn {
					for i := range turn {
						do(from + i%50*16 + i/50)
					}
					if index++; s.Apply(&batch, index) != nil {
						b.Fatal("can't apply")
					}
				}
			}
			each(func(n int) { batch.Insert(key(1, n), body[:20]); batch.Insert(key(2, n), body) })
			if err := s.Flush(); err != nil {
				b.Fatal(err)
			}
			b.ResetTimer()
			each(func(n int) {
				for _, k := range [][]byte{key(1, n), key(2, n)} {
					if _, ok, err := s.Get(k, body[:0]); !ok || err != nil {
						b.Fatal(n, err)
					}
					batch.Delete(k)
				}
			})
		})
	}
}

func aheadState(t testing.TB) *State {
	s, err := Open(vfs.Default, t.TempDir(), StateOptions{Group: 1})
	testkit.Must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}
