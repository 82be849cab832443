package wal_test

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The power fails during an append, on a disk that tears, reorders and loses unsynced writes. The log keeps all
// acknowledged entries, and either all or none of that append.
func TestLogOnCrashDisk(t *testing.T) {
	torn, seeds := 0, testkit.ByForm(15, 50)
	for seed := range uint64(seeds) {
		rng := rand.New(rand.NewPCG(seed, 2))
		d, tear := testdisk.NewCrashDisk(), false
		last := uint64(0)
		for restart := range 6 {
			dir, l, err := dirtest.OpenDirLog(testdisk.FaultFS(d, func(_ string, bytes int) testdisk.Fault {
				if bytes == 0 && tear {
					return testdisk.Fault{Lie: true}
				}
				return testdisk.Fault{}
			}), dirtest.SmallLog)
			if err != nil {
				t.Fatalf("seed %d, restart %d: %v", seed, restart, err)
			}
			if at := l.LastIndex(); at != last && at != last+3 {
				t.Fatalf("seed %d, restart %d: the log ends with %d, %d were acknowledged, and an append of 3 was in flight", seed,
					restart, at, last)
			}
			last = l.LastIndex()
			for range rng.IntN(20) {
				dirtest.MustAppend(t, l, wal.Append{
					State:   wal.HardState{Term: 1},
					Entries: dirtest.MakeEntries(last+1, last+3, 1, rng.IntN(5000)),
				})
				last += 3
			}
			tear = true
			dirtest.MustAppend(t, l, wal.Append{
				State:   wal.HardState{Term: 1},
				Entries: dirtest.MakeEntries(last+1, last+3, 1, rng.IntN(5000)),
			})
			tear = false
			var left testdisk.CrashReport
			if d, left = d.Crash(rng); left.Torn {
				torn++
			}
			_ = l.Close()
			_ = dir.Close()
		}
	}
	if torn < seeds*2/5 {
		t.Errorf("only %d appends were torn", torn)
	}
}

// The power fails before each file operation in turn, including those that create, zero and recycle segments. The
// log keeps all acknowledged entries. The fast form takes every third operation.
func TestLogLosesPower(t *testing.T) {
	names, stride := 0, testkit.ByForm(3, 1)
	for ops := 0; ops < 120; ops += stride {
		rng := rand.New(rand.NewPCG(uint64(ops), 4))
		d := testdisk.NewCrashDisk()
		last, cut := uint64(0), uint64(0)
		for restart := range 3 {
			left := ops + 1
			d.Unplug(func() bool { left--; return left <= 0 })
			dir, l, err := dirtest.OpenDirLog(d, dirtest.SmallLog)
			for err == nil {
				if err = l.Append(wal.Append{
					State:   wal.HardState{Term: 1},
					Entries: dirtest.MakeEntries(last+1, last+3, 1, 2000),
				}); err == nil {
					last += 3
				}
				if last > 12 {
					cut = last - 12
					err = errors.Join(err, l.Cut(cut))
				}
				if err == nil && restart > 0 {
					_, err = l.PrepareNext()
				}
			}
			if !errors.Is(err, syscall.EIO) {
				t.Fatalf("%d operations, restart %d: %v", ops, restart, err)
			}
			if l != nil {
				_ = l.Close()
			}
			if dir != nil {
				_ = dir.Close()
			}
			var lost testdisk.CrashReport
			if d, lost = d.Crash(rng); lost.Names {
				names++
			}
			if dir, l, err = dirtest.OpenDirLog(d, dirtest.SmallLog); err != nil {
				t.Fatalf("%d operations, restart %d: %v", ops, restart, err)
			}
			if at := l.LastIndex(); at != last && at != last+3 || l.FirstIndex() > max(cut, 1) {
				t.Fatalf("%d operations, restart %d: the log has %d to %d, %d were acknowledged", ops, restart, l.FirstIndex(),
					at, last)
			}
			last = l.LastIndex()
			_ = l.Close()
			_ = dir.Close()
		}
	}
	if names < 10/stride {
		t.Errorf("only %d names were lost", names)
	}
}

// After a random bit flip, the log either refuses to open or has lost at most its last append.
func TestFlippedBitLosesAtMostTheLastAppend(t *testing.T) {
	refused := 0
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 3))
		d := testdisk.NewCrashDisk()
		dir, l, err := dirtest.OpenDirLog(d, dirtest.SmallLog)
		testkit.Must(t, err)
		for i := range uint64(10) {
			dirtest.MustAppend(t, l, wal.Append{
				State:   wal.HardState{Term: 1},
				Entries: dirtest.MakeEntries(3*i+1, 3*i+3, 1, 2000),
			})
		}
		_ = l.Close()
		_ = dir.Close()
		if name, _ := d.Flip(rng, func(name string) bool { return name != "/data/LOCK" }); name == "" {
			t.Fatal("nothing was changed")
		}
		dir, l, err = dirtest.OpenDirLog(d, dirtest.SmallLog)
		if err != nil {
			if !errors.Is(err, storage.ErrCorrupt) && !errors.Is(err, storage.ErrForeign) &&
				!errors.Is(err, storage.ErrVersion) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			refused++
			continue
		}
		if at := l.LastIndex(); at != 30 && at != 27 {
			t.Errorf("seed %d: the log ends with %d of 30", seed, at)
		}
		got, err := l.Entries(nil, l.FirstIndex(), l.LastIndex()+1, 0)
		if want := dirtest.MakeEntries(1, l.LastIndex(), 1, 2000); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("seed %d: %v, or other entries than were appended", seed, err)
		}
		_ = l.Close()
		_ = dir.Close()
	}
	if refused < 50 {
		t.Errorf("only %d of 100 logs were refused", refused)
	}
}

// A crash that shortens the file within the last batch's padding leaves the batch intact. Prepare must then
// write its zeros after the batch, not over it.
func TestPrepareKeepsBatchWithTruncatedPadding(t *testing.T) {
	d := testdisk.NewCrashDisk()
	for restart := range 2 {
		dir, l, err := dirtest.OpenDirLog(d, dirtest.SmallLog)
		testkit.Must(t, err)
		if restart == 0 {
			for i := range uint64(8) { // reach the second segment, which has no zeros ahead
				dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(i+1, i+1, 1, 100)})
			}
			d.DropLastSector(l.SegmentPath(l.LastSeq()))
		} else if _, err := l.Prepare(); err != nil {
			t.Fatal(err)
		}
		_ = l.Close()
		_ = dir.Close()
	}
	dir, l, err := dirtest.OpenDirLog(d, dirtest.SmallLog)
	testkit.Must(t, err)
	defer func() { _ = dir.Close() }()
	defer func() { _ = l.Close() }()
	if l.LastIndex() != 8 {
		t.Errorf("after zeros were written ahead the log ends with %d of 8", l.LastIndex())
	}
}
