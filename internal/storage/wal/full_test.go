package wal_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// An append that runs out of space, even halfway, changes nothing and succeeds when it is retried. A crash at
// any point leaves exactly the successful appends (fault 49).
func TestAppendSucceedsAfterDiskWasFull(t *testing.T) {
	for _, begins := range []bool{false, true} { // within a segment, and at the start of one
		for _, percent := range []int{0, 50, 100} {
			fs := &testdisk.FailingDisk{FS: vfs.NewCrashableMem()}
			d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
			testkit.Must(t, err)
			dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(1, 1, 1, 100)})
			next := wal.Append{State: wal.HardState{Term: 2, Vote: 1}, Entries: dirtest.MakeEntries(2, 4, 2, 3000)}
			if begins {
				next.Entries = dirtest.MakeEntries(2, 4, 2, 20<<10)
			}
			for range 3 {
				fs.OnWrite = fmt.Errorf("writing: %w", syscall.ENOSPC) // half of the batch is written
				if err := l.Append(next); !errors.Is(err, storage.ErrFull) || errors.Is(err, storage.ErrDisk) {
					t.Fatalf("append on a full disk: %v", err)
				}
				if _, err := dirtest.Prepare(l); err != nil {
					t.Fatalf("prepare on a full disk: %v", err)
				}
				fs.OnWrite = nil
				wantCrashed(t, fs, percent, 1)
				if l.LastIndex() != 1 || l.HardState().Term != 1 {
					t.Fatalf("last %d, state %+v", l.LastIndex(), l.HardState())
				}
			}
			dirtest.MustAppend(t, l, next)
			dirtest.MustAppend(t, l, wal.Append{Entries: dirtest.MakeEntries(5, 5, 2, 100)})
			wantEntries(t, l, append(dirtest.MakeEntries(1, 1, 1, 100),
				append(next.Entries, dirtest.MakeEntries(5, 5, 2, 100)...)...))
			wantCrashed(t, fs, percent, 5)
			_ = l.Close()
			_ = d.Close()
		}
	}
}

// wantCrashed simulates a power loss, and checks that the log then ends with last.
func wantCrashed(t *testing.T, fs *testdisk.FailingDisk, percent int, last uint64) {
	t.Helper()
	d, l, err := dirtest.OpenDirLog(testdisk.CrashFS(fs.FS, 1, percent), dirtest.SmallLog)
	if err != nil || l.LastIndex() != last {
		t.Fatalf("after a crash, %d %% kept: %v", percent, err)
	}
	_ = l.Close()
	_ = d.Close()
}

// A sync that fails with ENOSPC is as final as any other failed sync (C14).
func TestSyncOnFullDiskIsFinal(t *testing.T) {
	fail := false
	fs := testdisk.FaultFS(vfs.NewCrashableMem(), func(_ string, bytes int) testdisk.Fault {
		if fail && bytes == 0 {
			return testdisk.Fault{Err: syscall.ENOSPC}
		}
		return testdisk.Fault{}
	})
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	fail = true
	if err := l.Append(wal.Append{
		State:   wal.HardState{Term: 1},
		Entries: dirtest.MakeEntries(1, 1, 1, 100),
	}); !errors.Is(err,
		storage.ErrDisk) || errors.Is(err, storage.ErrFull) {
		t.Fatal(err)
	}
}

// On a nearly full disk, the log uses the remaining space for smaller segments, and removes its spares.
func TestLowDiskSpaceShrinksSegmentsAndRemovesSpares(t *testing.T) {
	fs := &dirtest.LimitedSpace{FS: vfs.NewCrashableMem(), Left: 5 << 20}
	d, l, err := dirtest.OpenDirLog(fs, wal.LogOptions{SegmentBytes: 2 << 20})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	l.SetLowDiskSpace(true)
	last := uint64(0)
	for {
		err := l.Append(wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(last+1, last+1, 1, 200<<10)})
		if errors.Is(err, storage.ErrFull) {
			break
		}
		if err != nil || last > 100 {
			t.Fatal(last, err)
		}
		last++
	}
	if fs.Left >= wal.MinSegmentBytes || last < 20 {
		t.Errorf("the disk is full after %d entries, with space for %d bytes", last, fs.Left)
	}
	names, err := fs.List("/data/log")
	if err != nil || len(names) != len(l.Live()) {
		t.Errorf("%v for %d segments: %v", names, len(l.Live()), err)
	}
	testkit.Must(t, l.Cut(last))
	fs.Left = 1 << 40
	dirtest.MustAppend(t, l, wal.Append{Entries: dirtest.MakeEntries(last+1, last+1, 1, 200<<10)})
	if len(l.Ready()) > 1 || len(l.Live()) > 2 {
		t.Errorf("%d segments are ready, %d in use", len(l.Ready()), len(l.Live()))
	}
	// Spares that were created while there was space are removed when space is low again.
	l.SetLowDiskSpace(false)
	for i := last + 2; i <= last+40; i++ {
		dirtest.MustAppend(t, l, wal.Append{Entries: dirtest.MakeEntries(i, i, 1, 200<<10)})
	}
	testkit.Must(t, l.Cut(last+40))
	for more := true; more; {
		if more, err = dirtest.Prepare(l); err != nil {
			t.Fatal(err)
		}
	}
	before := len(l.Ready())
	l.SetLowDiskSpace(true)
	if err := l.Cut(last + 40); err != nil || before < 2 || len(l.Ready()) != 1 {
		t.Errorf("%d segments are ready, of %d: %v", len(l.Ready()), before, err)
	}
	dirtest.MustAppend(t, l, wal.Append{Entries: dirtest.MakeEntries(last+41, last+60, 1, 200<<10)})
}

func TestNewSegmentsRespectTheLimit(t *testing.T) {
	allowed := int64(600 << 10)
	d, l, err := dirtest.OpenDirLog(testdisk.NewCrashDisk(),
		wal.LogOptions{SegmentBytes: 1 << 20, NewSegmentLimit: func() int64 { return allowed }})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	entry := func(i uint64) wal.Append {
		return wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(i, i, 1, 200<<10)}
	}
	for i := uint64(1); i <= 7; i++ { // five in the first segment, two in one of half the size
		dirtest.MustAppend(t, l, entry(i))
	}
	allowed = 100 << 10
	if err := l.Append(entry(8)); !errors.Is(err, storage.ErrFull) {
		t.Fatalf("an append beyond the allowance: %v", err)
	}
	allowed = 1 << 20
	dirtest.MustAppend(t, l, entry(8))
}

func TestIdleLogRemovesItsSpareSegments(t *testing.T) {
	d, l, err := dirtest.OpenDirLog(testdisk.NewCrashDisk(), wal.LogOptions{SegmentBytes: 32 << 10})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	for i := uint64(1); i <= 5; i++ {
		dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(i, i, 1, 20<<10)})
	}
	for _, c := range []struct {
		idle, tight bool
		spares      int
	}{{false, false, 4}, {true, false, 1}, {true, true, 0}} {
		l.SetIdle(c.idle)
		l.SetLowDiskSpace(c.tight)
		if err := l.Cut(5); err != nil || len(l.Ready()) != c.spares {
			t.Errorf("%+v: %d spares, %v", c, len(l.Ready()), err)
		}
	}
}

func TestAppendOutgrowsASegmentOnlyWithPermission(t *testing.T) {
	var spare int64
	d, l, err := dirtest.OpenDirLog(testdisk.NewCrashDisk(),
		wal.LogOptions{SegmentBytes: 64 << 10, MayOutgrow: func(extra int64) bool { return extra <= spare }})
	testkit.Must(t, err)
	large := wal.Append{
		State: wal.HardState{Term: 1}, Entries: []wal.Entry{{Index: 1, Term: 1, Data: make([]byte, 100<<10)}},
	}
	if err := l.Append(large); !errors.Is(err, storage.ErrFull) || l.LastIndex() != 0 {
		t.Errorf("without spare space: %v, last index %d", err, l.LastIndex())
	}
	spare = 64 << 10
	testkit.Must(t, l.Append(large))
	testkit.Must(t, errors.Join(l.Close(), d.Close()))
}
