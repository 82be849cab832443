package dirtest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// BulkPrefix is the prefix of every BulkKey.
var BulkPrefix = []byte("\x00\x00b")

// BulkLayout lets the values of BulkKey stay in the log, and stores them in runs.
var BulkLayout = kv.Layout{
	Bulk: [][]byte{BulkPrefix}, MinBulkBytes: 32, Numbered: []kv.Numbered{{Prefix: BulkPrefix, KeyBytes: 3 + 8}},
}

// BulkKey returns the key of value number n.
func BulkKey(n uint64) []byte { return binary.BigEndian.AppendUint64(bytes.Clone(BulkPrefix), n) }

// BulkValue returns value number n, which consists of 1,000 pseudo-random bytes.
func BulkValue(n uint64) []byte {
	value := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8), byte(n >> 16)}).Read(value) // never fails
	return value
}

// Bulk is an open directory whose state leaves values in the log. Its methods fail the test on any error.
type Bulk struct {
	Opened
	t testing.TB
}

// OpenBulk opens the directory at path as a starting node does. It is closed when the test ends, unless Close
// was called.
func OpenBulk(t testing.TB, files fsys.FS, path string) *Bulk {
	t.Helper()
	b := &Bulk{t: t}
	t.Cleanup(b.Close)
	var err error
	b.D, err = datadir.Open(datadir.Options{Dir: path, FS: files, Node: 1, Cluster: [16]byte{9}})
	b.Must(err)
	b.Must(b.D.SetVoters([]uint64{1, 2, 3}))
	_, err = b.D.Install(SmallLog)
	b.Must(err)
	b.L, err = b.D.OpenLog(SmallLog)
	b.Must(err)
	opts := SmallState
	opts.Layout, opts.Log = BulkLayout, b.L
	b.S, err = b.D.OpenState(opts)
	b.Must(err)
	return b
}

// Must fails the test if err is not nil.
func (b *Bulk) Must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// Commit appends an entry, and applies the changes that fill adds to a batch.
func (b *Bulk) Commit(data []byte, fill func(*kv.Batch)) {
	b.t.Helper()
	e := wal.Entry{Index: b.L.LastIndex() + 1, Term: 1, Data: data}
	b.Must(b.L.Append(wal.Append{State: wal.HardState{Term: 1, Commit: e.Index}, Entries: []wal.Entry{e}}))
	batch := b.S.NewBatch()
	batch.From(e.Index, e.Term, data)
	fill(batch)
	b.Must(b.S.Apply(batch, e.Index))
}

// Insert stores the values from <= n < to, eight in an entry. A segment holds three such entries.
func (b *Bulk) Insert(from, to uint64) {
	b.t.Helper()
	for ; from < to; from += 8 {
		var data []byte
		for n := from; n < min(from+8, to); n++ {
			data = append(data, BulkValue(n)...)
		}
		b.Commit(data, func(batch *kv.Batch) {
			n := from
			for value := range slices.Chunk(data, 1000) {
				batch.Insert(BulkKey(n), value)
				n++
			}
		})
	}
}

// InsertJoined stores the values from <= n < to as one large command does: their bytes come in entries of partBytes
// each, and the last of these stores them all. between is called after each earlier entry, and may be nil.
func (b *Bulk) InsertJoined(from, to uint64, partBytes int, between func()) {
	b.t.Helper()
	var whole []byte
	for n := from; n < to; n++ {
		whole = append(whole, BulkValue(n)...)
	}
	var pieces []kv.Piece
	for at := 0; at < len(whole); at += partBytes {
		end := min(at+partBytes, len(whole))
		data := append([]byte("part"), whole[at:end]...)
		b.Commit(data, func(batch *kv.Batch) {
			piece, _ := batch.Origin(data[len("part"):])
			piece.At = at
			pieces = append(pieces, piece)
			batch.Joined(whole, pieces)
			if end < len(whole) {
				batch.Insert(BulkKey(firstPartKey+uint64(len(pieces))), whole[at:end])
				return
			}
			batch.DeleteRange(BulkKey(firstPartKey), BulkKey(2*firstPartKey))
			for n := from; n < to; n++ {
				batch.Insert(BulkKey(n), whole[(n-from)*1000:][:1000])
			}
		})
		if between != nil && end < len(whole) {
			between()
		}
	}
}

// firstPartKey is the number from which InsertJoined stores parts until the last one has come.
const firstPartKey = 1 << 32

// Delete deletes the values from <= n < to in one entry, except those in keep.
func (b *Bulk) Delete(from, to uint64, keep ...uint64) {
	b.t.Helper()
	b.Commit([]byte("delete"), func(batch *kv.Batch) {
		for n := from; n < to; n++ {
			if !slices.Contains(keep, n) {
				batch.Delete(BulkKey(n))
			}
		}
	})
}

// Cut flushes the state, and cuts the log as far as that allows.
func (b *Bulk) Cut() {
	b.t.Helper()
	b.Must(b.S.Flush())
	b.Must(b.L.Cut(b.S.AppliedIndex() + 1))
}

// Clean runs steps of the cleaner.
func (b *Bulk) Clean(steps int) {
	b.t.Helper()
	for range steps {
		b.Must(b.S.Clean(false))
	}
}

// ValueFiles returns the paths of the state's value files, in order.
func (b *Bulk) ValueFiles() (paths []string) {
	b.t.Helper()
	names, err := b.D.FS().List(b.S.Path())
	b.Must(err)
	for _, name := range slices.Sorted(slices.Values(names)) {
		if kv.IsValueFile(name) {
			paths = append(paths, b.D.FS().PathJoin(b.S.Path(), name))
		}
	}
	return paths
}

// Numbers returns from <= n < to.
func Numbers(from, to uint64) (all []uint64) {
	for n := from; n < to; n++ {
		all = append(all, n)
	}
	return all
}

// Holds fails the test unless the state has exactly the values want, both for Get and for Iterate.
func (b *Bulk) Holds(want ...uint64) {
	b.t.Helper()
	var got []uint64
	b.Must(b.S.Iterate(BulkPrefix, func(key, value []byte) bool {
		n := binary.BigEndian.Uint64(key[len(BulkPrefix):])
		got = append(got, n)
		if !bytes.Equal(value, BulkValue(n)) {
			b.t.Errorf("Iterate gives other bytes for value %d", n)
		}
		return true
	}))
	if !slices.Equal(got, want) {
		b.t.Fatalf("the state has the values %v, want %v", got, want)
	}
	for _, n := range want {
		value, ok, err := b.S.Get(BulkKey(n), []byte("before"))
		if err != nil || !ok || string(value) != fmt.Sprint("before", string(BulkValue(n))) {
			b.t.Fatalf("value %d: %d bytes, found %v, %v", n, len(value), ok, err)
		}
	}
}
