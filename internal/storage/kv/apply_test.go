package kv_test

import (
	"bytes"
	"slices"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// largeBatch is a number of changes that is buffered in the background.
const largeBatch = 200

func newBackgroundBulk(t *testing.T) (*dirtest.Bulk, *testdisk.CrashDisk) {
	b, disk := newBulk(t)
	b.Must(b.S.Close())
	var err error
	b.S, err = b.D.OpenState(kv.StateOptions{BufferInBackground: true, Layout: dirtest.BulkLayout, Log: b.L})
	b.Must(err)
	return b, disk
}

// concatenated returns a large batch's values, from a number on.
func concatenated(from uint64) (data []byte) {
	for n := range uint64(largeBatch) {
		data = append(data, dirtest.BulkValue(from+n)...)
	}
	return data
}

func insertAll(batch *kv.Batch, from uint64, data []byte) {
	for value := range slices.Chunk(data, len(data)/largeBatch) {
		batch.Insert(dirtest.BulkKey(from), value)
		from++
	}
}

func TestLargeBatchCanBeReadAndFlushedAsSoonAsApplyReturns(t *testing.T) {
	const entries = 6
	b, disk := newBackgroundBulk(t)
	var readers sync.WaitGroup
	batch := b.S.NewBatch() // reused, as by a replica
	for index := uint64(1); index <= entries; index++ {
		from := index * largeBatch
		e := wal.Entry{Index: index, Term: 1, Data: concatenated(from)}
		b.Must(b.L.Append(wal.Append{State: wal.HardState{Term: 1, Commit: index}, Entries: []wal.Entry{e}}))
		batch.From(index, 1, e.Data)
		insertAll(batch, from, e.Data)
		for n := from - largeBatch + 1; n < from-1; n++ { // keep the ends of the previous entry
			batch.Delete(dirtest.BulkKey(n))
		}
		b.Must(b.S.Apply(batch, index))
		if !batch.Empty() || b.S.AppliedIndex() != index {
			t.Fatalf("after entry %d, the batch has %d bytes and the index is %d", index, batch.Len(), b.S.AppliedIndex())
		}
		readLast := func() {
			n := from + largeBatch - 1
			if got, _, err := b.S.Get(dirtest.BulkKey(n), nil); err != nil || !bytes.Equal(got, dirtest.BulkValue(n)) {
				t.Errorf("value %d has %d bytes: %v", n, len(got), err)
			}
		}
		readers.Go(readLast)
		if index%2 == 1 { // the other entries are directly followed by an Apply or the flush
			readLast()
		}
	}
	b.Cut()
	readers.Wait()
	var want []uint64
	for index := uint64(1); index < entries; index++ {
		want = append(want, index*largeBatch, (index+1)*largeBatch-1)
	}
	want = append(want, dirtest.Numbers(entries*largeBatch, (entries+1)*largeBatch)...)
	b.Holds(want...)
	afterPowerLoss(t, disk, 0).Holds(want...)
}

// The state machine reuses the memory of an incomplete large command once its parts are stored.
func TestJoinedValueMayChangeAsSoonAsApplyReturns(t *testing.T) {
	b, _ := newBackgroundBulk(t)
	data := concatenated(0)
	whole := bytes.Clone(data)
	b.Commit(data, func(batch *kv.Batch) {
		batch.Joined(whole, []kv.Piece{{Length: len(whole), Index: 1, Term: 1}})
		insertAll(batch, 0, whole)
	})
	clear(whole)
	b.Holds(dirtest.Numbers(0, largeBatch)...)
}
