package kv_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const smallTableBytes = 64 << 10

// tabled is a state with small tables, whose values are all in Pebble.
type tabled struct {
	*kv.State
	t    *testing.T
	disk *testdisk.CrashDisk
	free atomic.Int64
}

func (s *tabled) Available() int64       { return s.free.Load() }
func (s *tabled) CompactionFloor() int64 { return 1 << 20 }

// newTabled stores count values of 1,000 bytes. It must be called in a synctest bubble.
func newTabled(t *testing.T, count int) *tabled {
	s := &tabled{t: t, disk: testdisk.NewCrashDisk()}
	s.free.Store(math.MaxInt64)
	_, s.State = dirtest.OpenState(t, s.disk, kv.StateOptions{
		TableBytes: smallTableBytes, Space: s, Fatal: func(err error) { t.Error(err) },
	})
	s.change(count, func(b *kv.Batch, n int) { b.Insert(tabledKey(n), dirtest.BulkValue(uint64(n))) })
	s.must(s.Flush())
	s.must(s.Compact())
	return s
}

func tabledKey(n int) []byte { return fmt.Appendf(nil, "\x00\x00k%06d", n) }

func (s *tabled) must(err error) {
	s.t.Helper()
	testkit.Must(s.t, err)
}

func (s *tabled) change(count int, each func(b *kv.Batch, n int)) {
	b := s.NewBatch()
	for n := range count {
		each(b, n)
	}
	s.must(s.Apply(b, s.AppliedIndex()+1))
}

// deleteEvery deletes those of the first count values whose number is a multiple of step.
func (s *tabled) deleteEvery(step, count int) {
	s.change(count/step, func(b *kv.Batch, n int) { b.Delete(tabledKey(n * step)) })
}

// clean cleans for half a minute, and returns the size of the tables in thousands of bytes.
func (s *tabled) clean(lowSpace bool) int64 {
	for range 30 {
		s.must(s.Clean(lowSpace))
		testdisk.Advance(time.Second)
	}
	return s.DB().Metrics().Total().TablesSize / 1000
}

func TestIdleStateFreesTheSpaceOfDeletedKeys(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		s := newTabled(t, 2000)
		s.deleteEvery(2, 2000) // the deletions stay in the buffer
		if size := s.clean(false); size > 1100 || s.ReclaimableBytes() > smallTableBytes {
			t.Errorf("%d kB of tables for 1,000 kB, and %d bytes reclaimable", size, s.ReclaimableBytes())
		}
		if _, ok, err := s.Get(tabledKey(1999), nil); !ok || err != nil {
			t.Errorf("a value that was kept: found %v, %v", ok, err)
		}
	})
}

func TestLittleWasteIsFreedOnlyIfSpaceIsLow(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		s := newTabled(t, 2000)
		s.deleteEvery(5, 2000)
		if size, waste := s.clean(false), s.ReclaimableBytes()/1000; size < 2000 || waste < 350 || waste > 500 {
			t.Errorf("with space: %d kB of tables, of which %d kB are reclaimable; want about 2,000 and 400", size, waste)
		}
		if size := s.clean(true); size > 1750 {
			t.Errorf("without space: %d kB of tables for 1,600 kB", size)
		}
	})
}

func TestCompactionThatDoesNotFitHoldsUpNothing(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		s := newTabled(t, 2000)
		s.free.Store(4000)
		for n := range 40 { // more flushes than level 0 may have otherwise
			s.change(50, func(b *kv.Batch, i int) {
				if i%2 == 0 {
					b.Delete(tabledKey(i*40 + n))
				}
			})
			s.must(s.Flush())
		}
		if size := s.clean(true); size < 2000 {
			t.Errorf("%d kB of tables: they were compacted without space", size)
		}
		s.deleteEvery(1, 2000)
		s.free.Store(200_000) // still far below the floor
		if size := s.clean(true); size > 50 {
			t.Errorf("%d kB of tables after all was deleted", size)
		}
	})
}

func TestLeftoverTablesAreRemovedWithoutWriting(t *testing.T) {
	t.Parallel()
	disk := testdisk.NewCrashDisk()
	b := dirtest.OpenBulk(t, disk, "/data")
	b.Insert(0, 72)
	b.Cut()
	leftover := disk.PathJoin(b.S.Path(), "000900.sst")
	b.Close()
	b.Must(fsys.ReplaceFile(disk, disk.PathDir(leftover), disk.PathBase(leftover), make([]byte, 100_000)))
	disk.SetCapacity(1)
	b.Must(kv.RemoveLeftovers(disk, "/data", 0))
	if _, err := disk.Stat(leftover); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the leftover table: %v", err)
	}
	disk.SetCapacity(0)
	dirtest.OpenBulk(t, disk, "/data").Holds(dirtest.Numbers(0, 72)...)
}
