package kv_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// firstValue is an offset within the first value of a segment.
const firstValue = 4096 + 500

func newBulk(t *testing.T) (*dirtest.Bulk, *testdisk.CrashDisk) {
	t.Parallel()
	disk := testdisk.NewCrashDisk()
	return dirtest.OpenBulk(t, disk, "/data"), disk
}

func afterPowerLoss(t *testing.T, disk *testdisk.CrashDisk, percent int) *dirtest.Bulk {
	return dirtest.OpenBulk(t, disk.CrashKeeping(percent, nil), "/data")
}

func TestValuesOutliveTheirLogEntries(t *testing.T) {
	b, disk := newBulk(t)
	for n := uint64(0); n < 240; n += 48 {
		b.Insert(n, n+48)
		b.Cut()
	}
	if tables := b.S.DB().Metrics().Total().TablesSize; tables > 240*100 || b.L.FirstIndex() < 25 {
		t.Errorf("the tables have %d bytes for 240 values, and the log begins at %d", tables, b.L.FirstIndex())
	}
	b.Holds(dirtest.Numbers(0, 240)...)
	afterPowerLoss(t, disk, 0).Holds(dirtest.Numbers(0, 240)...)
}

func TestUnusedValueFilesAreRemovedAndTheirSegmentsReused(t *testing.T) {
	b, disk := newBulk(t)
	b.Insert(0, 96)
	b.Must(b.S.Flush())
	b.Delete(0, 72)
	b.Clean(11)
	if files := b.ValueFiles(); len(files) != 1 {
		t.Errorf("value files %v, want only the last", files)
	}
	b.Cut()
	if names, _ := disk.List(b.L.Path()); len(names) != 1+dirtest.SmallLog.SpareSegments {
		t.Errorf("the log has the files %v, want the active one and all spares", names)
	}
	b.Holds(dirtest.Numbers(72, 96)...)
}

func TestUnflushedDeletionFreesNoValueFile(t *testing.T) {
	b, disk := newBulk(t)
	b.Insert(0, 96)
	b.Cut()
	b.Delete(0, 96)
	b.Holds() // takes the deletions to Pebble's memtable
	b.Clean(1)
	afterPowerLoss(t, disk, 100).Holds(dirtest.Numbers(0, 96)...)
}

func TestValueFileWithUnflushedReferencesStays(t *testing.T) {
	b, _ := newBulk(t)
	b.Insert(0, 96)
	b.Clean(1)
	b.Holds(dirtest.Numbers(0, 96)...)
}

func TestOldValuesPinNoValueFile(t *testing.T) {
	b, disk := newBulk(t)
	b.Insert(0, 72)
	b.Delete(0, 72, 3, 30, 60)
	b.Commit(make([]byte, 30_000), func(*kv.Batch) {}) // the log moves on to another segment
	b.Cut()
	b.Clean(25)
	if files := b.ValueFiles(); len(files) != 3 {
		t.Errorf("value files %v, want all three until they have been stable", files)
	}
	b.Clean(10)
	if files := b.ValueFiles(); len(files) != 0 {
		t.Errorf("value files %v, want none", files)
	}
	b.Holds(3, 30, 60)
	afterPowerLoss(t, disk, 100).Holds(3, 30, 60)
}

func TestLargeValueMovesToAFileOfItsOwn(t *testing.T) {
	b, disk := newBulk(t)
	var entry []byte
	for n := range uint64(3000) {
		entry = append(entry, dirtest.BulkValue(n)...)
	}
	key, value := dirtest.BulkKey(0), bytes.Clone(entry[1000:1_200_000])
	b.Commit(entry, func(batch *kv.Batch) {
		batch.Joined(value, []kv.Piece{
			{Length: 500_000, Index: 1, Term: 1, Offset: 1000},
			{At: 500_000, Length: len(value) - 500_000, Index: 1, Term: 1, Offset: 501_000},
		})
		batch.Insert(key, value)
	})
	b.Commit(make([]byte, 30_000), func(*kv.Batch) {}) // the log moves on to another segment
	b.Cut()
	before := b.ValueFiles()
	for step := range 4 {
		b.Must(b.S.Clean(true))
		for _, dir := range []*dirtest.Bulk{b, afterPowerLoss(t, disk, 0)} {
			if got, _, err := dir.S.Get(key, nil); err != nil || !bytes.Equal(got, value) {
				t.Fatalf("after step %d, the value has %d bytes: %v", step, len(got), err)
			}
		}
	}
	if files := b.ValueFiles(); len(files) != 1 || files[0] == before[0] {
		t.Errorf("value files %v, want one in place of %v", files, before)
	}
	b.Delete(0, 1)
	b.Clean(12)
	if files := b.ValueFiles(); len(files) != 0 {
		t.Errorf("value files %v after the deletion, want none", files)
	}
}

func TestManySparseValueFilesAreEmptiedAtOnce(t *testing.T) {
	b, _ := newBulk(t)
	b.Insert(0, 240)
	keep := []uint64{0, 24, 48, 72, 96, 120, 144, 168, 192, 216}
	b.Delete(0, 240, keep...)
	b.Cut()
	b.Clean(2)
	if files := b.ValueFiles(); len(files) > 1 {
		t.Errorf("value files %v, want at most the active segment", files)
	}
	b.Holds(keep...)
}

func TestValueFileThatIsBeingDrainedIsNotEmptied(t *testing.T) {
	b, _ := newBulk(t)
	b.Insert(0, 48)
	b.Delete(0, 16)
	for n := uint64(16); n < 23; n++ {
		b.Cut()
		b.Clean(20)
		b.Delete(n, n+1)
	}
	if files := b.ValueFiles(); len(files) != 2 {
		t.Errorf("value files %v, want both", files)
	}
}

func TestMovingValuesKeepsLaterChanges(t *testing.T) {
	b, _ := newBulk(t)
	b.Insert(0, 48)
	b.Delete(0, 48, 1, 2, 3)
	b.Cut()
	b.Clean(30) // the next step moves
	b.Delete(1, 2)
	b.Commit([]byte("put"), func(batch *kv.Batch) { batch.Put(dirtest.BulkKey(2), []byte("newer")) })
	b.Clean(2)
	if value, _, err := b.S.Get(dirtest.BulkKey(2), nil); err != nil || string(value) != "newer" {
		t.Errorf("the overwritten value has %d bytes, %v", len(value), err)
	}
	b.Delete(2, 3)
	b.Holds(3)
	if files := b.ValueFiles(); len(files) > 1 {
		t.Errorf("value files %v, want at most the active segment", files)
	}
}

func TestNoValuesAreMovedWithoutFreeSpace(t *testing.T) {
	t.Parallel()
	disk := &testdisk.SmallDisk{FS: testdisk.NewCrashDisk()}
	disk.Free.Store(10_000)
	b := dirtest.OpenBulk(t, disk, "/data")
	b.Insert(0, 72)
	b.Delete(0, 34)
	for _, want := range []int{2, 1} {
		for range 3 {
			b.Must(b.S.Clean(true))
		}
		if files := b.ValueFiles(); len(files) != want {
			t.Errorf("with %d bytes free: value files %v, want %d", disk.Free.Load(), files, want)
		}
		disk.Free.Store(100_000)
	}
	b.Holds(dirtest.Numbers(34, 72)...)
}

func TestIterationKeepsItsValueFiles(t *testing.T) {
	b, _ := newBulk(t)
	b.Insert(0, 72)
	n := uint64(0)
	b.Must(b.S.Iterate(dirtest.BulkPrefix, func(_, value []byte) bool {
		if n == 0 {
			b.Delete(0, 72)
			b.Cut()
			b.Clean(1)
		}
		n++
		return bytes.Equal(value, dirtest.BulkValue(n-1))
	}))
	b.Clean(1)
	if n != 72 || len(b.ValueFiles()) > 1 {
		t.Errorf("%d of 72 values were read, and the value files %v are left", n, b.ValueFiles())
	}
}

func TestValuesCanBeReadWhileTheyAreMoved(t *testing.T) {
	b, _ := newBulk(t)
	var newest atomic.Uint64 // every 24th value up to it stays
	var stop atomic.Bool
	var readers sync.WaitGroup
	b.Insert(0, 1)
	readers.Go(func() {
		for !stop.Load() {
			n := newest.Load()
			for _, n := range []uint64{n, n - min(n, 24), n - min(n, 48)} {
				if value, _, err := b.S.Get(dirtest.BulkKey(n), nil); !bytes.Equal(value, dirtest.BulkValue(n)) {
					t.Errorf("value %d: %d bytes, %v", n, len(value), err)
					return
				}
			}
		}
	})
	defer readers.Wait()
	defer stop.Store(true)
	for n := uint64(24); n < 24*20; n += 24 {
		b.Insert(n, n+24)
		newest.Store(n)
		b.Delete(n+1, n+24)
		b.Must(b.S.Clean(true))
		b.Cut()
	}
}

func TestCorruptValueIsFound(t *testing.T) {
	b, disk := newBulk(t)
	b.Insert(0, 72)
	b.Cut()
	b.Must(b.S.Scrub(dirtest.Unpaced))
	path := b.ValueFiles()[0]
	dirtest.FlipByte(t, disk, path, firstValue)
	_, _, getErr := b.S.Get(dirtest.BulkKey(0), nil)
	_, checkpointErr := b.D.MakeCheckpoint(b.S, func(*datadir.Manifest, *kv.State) error { return nil })
	for who, err := range map[string]error{
		"Get": getErr, "Scrub": b.S.Scrub(dirtest.Unpaced), "MakeCheckpoint": checkpointErr,
		"Iterate": b.S.Iterate(dirtest.BulkPrefix, func(_, _ []byte) bool { return true }),
	} {
		if !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), disk.PathBase(path)) {
			t.Errorf("%s: %v", who, err)
		}
	}
	x := kv.Inspect(fsys.ReadOnly(disk), b.S.Path(), 0, nil)
	if len(x.Corruption) != 1 || x.Corruption[0].Path != path || x.Lost.Empty() || x.Lost.FirstEntry() != 1 {
		t.Errorf("the inspection found %+v", x.Corruption)
	}
}

func TestMissingOrShortValueFileStopsTheStart(t *testing.T) {
	b, disk := newBulk(t)
	b.Insert(0, 72)
	b.Cut()
	path := b.ValueFiles()[1]
	b.Close()
	for what, corrupt := range map[string]func(*testdisk.CrashDisk){
		"missing": func(d *testdisk.CrashDisk) { b.Must(d.Remove(path)) },
		"short":   func(d *testdisk.CrashDisk) { d.DropLastSector(path) },
	} {
		image := disk.CrashKeeping(100, nil)
		corrupt(image)
		o, err := dirtest.Start(image)
		o.Close()
		if storage.LossOf(err) != storage.LostLog || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// A copy made by cp -r or rsync has two files where the original has two names of one.
func TestCopiedDirectoryKeepsItsValues(t *testing.T) {
	b, disk := newBulk(t)
	b.Insert(0, 8)
	b.Cut()
	b.Close()
	other := testdisk.NewCrashDisk()
	_, err := testdisk.Clone(disk, other, "/data")
	b.Must(err)
	b = dirtest.OpenBulk(t, other, "/data")
	b.Insert(8, 72)
	b.Cut()
	b.Holds(dirtest.Numbers(0, 72)...)
}

func TestValuesGoToPebbleIfLinksAreNotCounted(t *testing.T) {
	t.Parallel()
	b := dirtest.OpenBulk(t, testdisk.NewMemFS(), "/data")
	b.Insert(0, 72)
	b.Cut()
	b.Insert(72, 144)
	b.Holds(dirtest.Numbers(0, 144)...)
	if len(b.ValueFiles()) > 0 {
		t.Errorf("value files %v, want none", b.ValueFiles())
	}
}

func TestCheckpointKeepsItsValuesWhileTheLogMovesOn(t *testing.T) {
	t.Parallel()
	b := dirtest.OpenBulk(t, fsys.Default, t.TempDir())
	b.Insert(0, 56)
	c, err := b.D.MakeCheckpoint(b.S, func(m *datadir.Manifest, _ *kv.State) error { m.Term = 1; return nil })
	b.Must(err)
	b.Insert(56, 96)
	b.Delete(0, 96)
	b.Cut()
	b.Clean(1)
	b.Insert(96, 192)

	disk := testdisk.NewCrashDisk()
	other := dirtest.OpenBulk(t, disk, "/data")
	b.Must((&dirtest.Source{Checkpoint: c}).FetchAll(other.D, 10_000))
	other.Close()
	other = dirtest.OpenBulk(t, disk, "/data")
	other.Insert(56, 96)
	other.Holds(dirtest.Numbers(0, 96)...)
}

// Each mutant of value files and runs must fail the test that guards its rule. The test runs in a child
// process.
func TestValueFileTestsFindMutants(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	tests := map[mutant.Mutant]string{
		mutant.SharedSegmentReused: "TestValuesOutliveTheirLogEntries",
		mutant.ScanOfMemory:        "TestUnflushedDeletionFreesNoValueFile",
		mutant.NewReferenceIgnored: "TestValueFileWithUnflushedReferencesStays",
		mutant.MoveUnchecked:       "TestMovingValuesKeepsLaterChanges",
		mutant.ValueUnchecked:      "TestCorruptValueIsFound",
		mutant.OldPieceUncounted:   "TestJoinedValueKeepsTheFilesOfItsEarlierPieces",
		mutant.UnwrittenReadAhead:  "TestValuesAreNotReadAheadOfTheLog",
		mutant.StaleRunKept:        "TestRunsMatchTheModel",
		mutant.SplitRunKept:        "TestRunsMatchTheModel",
	}
	for _, m := range mutant.ValueFiles() {
		for _, on := range []mutant.Mutant{m, ""} {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+tests[m]+"$", "-test.timeout=2m")
			cmd.Env = append(os.Environ(), "ONCEMQ_TEST_MUTANT="+string(on))
			if out, err := cmd.CombinedOutput(); (err == nil) != (on == "") {
				t.Errorf("%q, %s: %v\n%s", on, tests[m], err, out)
			}
		}
	}
}
