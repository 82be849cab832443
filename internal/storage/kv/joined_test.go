package kv_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

func TestJoinedValuesStayInTheLog(t *testing.T) {
	b, disk := newBulk(t)
	b.InsertJoined(0, 96, 7_300, nil)
	b.Cut()
	b.Clean(3)
	if tables := b.S.DB().Metrics().Total().TablesSize; tables > 96*100 {
		t.Errorf("the tables have %d bytes for 96 values", tables)
	}
	b.Must(b.S.Scrub(dirtest.Unpaced))
	b.Holds(dirtest.Numbers(0, 96)...)
	afterPowerLoss(t, disk, 0).Holds(dirtest.Numbers(0, 96)...)
}

func TestJoinedValuesSurviveTheCutOfTheirFirstPieces(t *testing.T) {
	b, disk := newBulk(t)
	b.InsertJoined(0, 96, 7_300, func() {
		b.Cut()
		b.Must(b.S.Clean(true))
	})
	b.Cut()
	b.Clean(3)
	b.Holds(dirtest.Numbers(0, 96)...)
	afterPowerLoss(t, disk, 0).Holds(dirtest.Numbers(0, 96)...)
}

// holdsOutsidePebble checks that value number 0 is intact, also after a power loss, and that the tables are small.
func holdsOutsidePebble(t *testing.T, b *dirtest.Bulk, disk *testdisk.CrashDisk, want []byte) {
	t.Helper()
	b.Cut()
	b.Clean(3)
	if tables := b.S.DB().Metrics().Total().TablesSize; tables > 10_000 {
		t.Errorf("the tables have %d bytes", tables)
	}
	for _, dir := range []*dirtest.Bulk{b, afterPowerLoss(t, disk, 0)} {
		if got, _, err := dir.S.Get(dirtest.BulkKey(0), nil); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the value has %d bytes, want %d: %v", len(got), len(want), err)
		}
	}
}

func TestLargePartStaysInItsFileAfterTheLogIsCut(t *testing.T) {
	b, disk := newBulk(t)
	part := bytes.Repeat(dirtest.BulkValue(0), 400)
	b.Commit(part, func(batch *kv.Batch) { batch.Insert(dirtest.BulkKey(1), part) })
	b.Commit(make([]byte, 30_000), func(*kv.Batch) {}) // the log moves on to another segment
	b.Cut()
	b.Commit([]byte("join"), func(batch *kv.Batch) {
		batch.Joined(part, []kv.Piece{{Length: len(part), Index: 1, Term: 1}})
		batch.Delete(dirtest.BulkKey(1))
		batch.Insert(dirtest.BulkKey(0), part)
	})
	holdsOutsidePebble(t, b, disk, part)
}

func TestLargeValueThatIsInNoEntryGetsAFile(t *testing.T) {
	b, disk := newBulk(t)
	value := bytes.Repeat(dirtest.BulkValue(0), 9000)
	b.Commit([]byte("commit"), func(batch *kv.Batch) { batch.Insert(dirtest.BulkKey(0), value) })
	holdsOutsidePebble(t, b, disk, value)
	b.Delete(0, 1)
	b.Clean(12)
	if files := b.ValueFiles(); len(files) != 0 {
		t.Errorf("value files %v after the deletion, want none", files)
	}
}

func TestJoinedValueKeepsTheFilesOfItsEarlierPieces(t *testing.T) {
	b, _ := newBulk(t)
	b.Insert(0, 8)
	b.Delete(0, 8)
	b.Commit(make([]byte, 30_000), func(*kv.Batch) {}) // the log moves on to another segment
	b.Must(b.S.Flush())
	b.Commit([]byte("join"), func(batch *kv.Batch) {
		value := dirtest.BulkValue(0)
		batch.Joined(value, []kv.Piece{{Length: len(value), Index: 1, Term: 1}})
		batch.Insert(dirtest.BulkKey(0), value)
	})
	b.Clean(1) // the flushed state has no reference
	b.Holds(0)
}

// If the whole value were moved, the next file would become sparse, and so on through the queue.
func TestOnlyThePieceInASparseFileIsMoved(t *testing.T) {
	b, disk := newBulk(t)
	b.InsertJoined(0, 50, 24_500, nil) // value 24 lies in two segments
	b.Delete(0, 24)
	b.Cut()
	before := b.ValueFiles()
	b.Clean(35)
	if files := b.ValueFiles(); len(files) != len(before)-1 || files[0] != before[1] {
		t.Fatalf("value files %v, want %v", files, before[1:])
	}
	b.Holds(dirtest.Numbers(24, 50)...)
	afterPowerLoss(t, disk, 0).Holds(dirtest.Numbers(24, 50)...)
	dirtest.FlipByte(t, disk, before[1], firstValue)
	b.Close()
	b = dirtest.OpenBulk(t, disk, "/data")
	if _, _, err := b.S.Get(dirtest.BulkKey(24), nil); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("the second piece is not read from its file: %v", err)
	}
}

func TestValuesAreNotReadAheadOfTheLog(t *testing.T) {
	b, _ := newBulk(t)
	b.Commit(make([]byte, 100), func(*kv.Batch) {})
	for more := true; more; { // the file gets its full length
		var err error
		more, err = dirtest.Prepare(b.L)
		b.Must(err)
	}
	for n := uint64(0); n < 16; n += 4 {
		b.Insert(n, n+4)
		b.Holds(dirtest.Numbers(0, n+4)...)
	}
}

// readCountingFS counts the reads of value files.
type readCountingFS struct {
	fsys.FS
	reads atomic.Int64
}

type readCountingFile struct {
	fsys.File
	reads *atomic.Int64
}

func (f *readCountingFS) Open(name string, options ...fsys.OpenOption) (fsys.File, error) {
	file, err := f.FS.Open(name, options...)
	if err != nil || !kv.IsValueFile(f.PathBase(name)) {
		return file, err
	}
	return readCountingFile{file, &f.reads}, nil
}

func (f readCountingFile) ReadAt(b []byte, offset int64) (int, error) {
	f.reads.Add(1)
	return f.File.ReadAt(b, offset)
}

func TestNeighbouringValuesShareReads(t *testing.T) {
	t.Parallel()
	disk := testdisk.NewCrashDisk()
	files := &readCountingFS{FS: disk}
	b := dirtest.OpenBulk(t, files, "/data")
	b.Insert(0, 48)
	dirtest.FlipByte(t, disk, b.ValueFiles()[0], firstValue+5000)
	for n := range uint64(48) {
		value, _, err := b.S.Get(dirtest.BulkKey(n), nil)
		if corrupt := n == 5; corrupt != errors.Is(err, storage.ErrCorrupt) ||
			!corrupt && !bytes.Equal(value, dirtest.BulkValue(n)) {
			t.Errorf("value %d: %d bytes, %v", n, len(value), err)
		}
	}
	if reads := files.reads.Load(); reads > 8 {
		t.Errorf("%d reads for 48 values in two files", reads)
	}
}
