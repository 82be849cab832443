package kv

import (
	"bytes"
	"encoding/binary"
	"maps"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestLargeBatchHoldsRepeatedValuesOnce(t *testing.T) {
	const inserts = 6000
	var b Batch
	values := [][]byte{make([]byte, 10_000), []byte("reference"), nil}
	for i := range inserts {
		b.Insert([]byte{byte(i % 3)}, values[i%3])
	}
	if len(b.full) != 1 {
		t.Errorf("%d sections are full", len(b.full))
	}
	calls := 0
	b.each(func(_ *operation, key, value []byte) {
		if want := calls % 3; !bytes.Equal(key, []byte{byte(want)}) || !bytes.Equal(value, values[want]) {
			t.Fatalf("operation %d has the key %x and %d bytes", calls, key, len(value))
		}
		calls++
	})
	if calls != inserts {
		t.Errorf("the batch has %d operations, want %d", calls, inserts)
	}
}

func TestKeysThatBypassTheBufferKeepTheOrderOfChanges(t *testing.T) {
	testkit.Slow(t)
	const keys = 24_000
	key := func(n int) []byte { return binary.BigEndian.AppendUint64([]byte{0, 0, 1}, uint64(n)) }
	layout := Layout{Numbered: []Numbered{{Prefix: []byte{0, 0, 1}, KeyBytes: 11}}}
	s, err := Open(fsys.Default, t.TempDir(), StateOptions{Layout: layout, MemTableBytes: 1 << 20})
	testkit.Must(t, err)
	defer func() { testkit.Must(t, s.Close()) }()
	b, want := s.NewBatch(), map[string]string{}
	insert := func(from, to int) {
		for n := from; n < to; n++ {
			value := append(make([]byte, 400), key(n/5)...)
			b.Insert(key(n), value)
			want[string(key(n))] = string(value)
		}
	}
	wantValues := func(from int) {
		t.Helper()
		for n := keys - 1; n >= from; n-- {
			if got, _, err := s.Get(key(n), nil); err != nil || string(got) != want[string(key(n))] {
				t.Fatalf("key %d has %d bytes: %v", n, len(got), err)
			}
		}
	}
	b.From(1, 1, nil)
	insert(20_000, 20_010)
	testkit.Must(t, s.Apply(b, 1))
	testkit.Must(t, s.Flush())
	wantValues(keys - 100) // the read-ahead cache now knows that these are missing

	b.From(2, 1, nil)
	for n := 20_000; n < 20_010; n++ {
		b.Delete(key(n))
	}
	insert(0, keys)
	b.Put(key(21_000), []byte("changed"))
	want[string(key(21_000))] = "changed"
	b.Delete(key(21_001))
	delete(want, string(key(21_001)))
	if s.sizeIfLarge(b) == 0 {
		t.Fatal("the batch is not large")
	}
	testkit.Must(t, s.Apply(b, 2))
	wantValues(0)

	b.From(3, 1, nil)
	b.DeleteRange(key(10_010), key(10_100))
	insert(keys, 2*keys)
	insert(10_010, 10_100)
	b.DeleteRange(key(2*keys-1), key(2*keys))
	delete(want, string(key(2*keys-1)))
	testkit.Must(t, s.Apply(b, 3))
	got := map[string]string{}
	testkit.Must(t, s.Iterate([]byte{0, 0}, func(key, value []byte) bool {
		got[string(key)] = string(value)
		return true
	}))
	if !maps.Equal(got, want) {
		t.Errorf("the state has %d keys, want %d with other values", len(got), len(want))
	}
}
