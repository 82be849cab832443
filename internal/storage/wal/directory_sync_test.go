package wal_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// wantEnd checks that the log in a crash image ends with last.
func wantEnd(t *testing.T, image fsys.FS, last uint64, when string) {
	t.Helper()
	d, l, err := dirtest.OpenDirLog(image, dirtest.SmallLog)
	if err != nil {
		t.Fatalf("power loss %s: %v", when, err)
	}
	if l.LastIndex() != last {
		t.Errorf("power loss %s: the log ends with %d, want %d", when, l.LastIndex(), last)
	}
	_, _ = l.Close(), d.Close()
}

// appendSegment appends an entry that needs a segment of its own.
func appendSegment(t *testing.T, l *wal.Log) {
	t.Helper()
	next := l.LastIndex() + 1
	dirtest.MustAppend(t, l, wal.Append{
		State:   wal.HardState{Term: 1},
		Entries: dirtest.MakeEntries(next, next, 1, 20<<10),
	})
}

func TestPowerLossWhileSpareSegmentsAreRemovedLeavesNoGap(t *testing.T) {
	disk, rng := testdisk.NewCrashDisk(), rand.New(rand.NewPCG(1, 1))
	files := &testdisk.WatchedFS{FS: disk}
	d, l, err := dirtest.OpenDirLog(files, wal.LogOptions{SegmentBytes: 32 << 10})
	testkit.Must(t, err)
	defer func() { _, _ = l.Close(), d.Close() }()
	for range 6 {
		appendSegment(t, l)
	}
	testkit.Must(t, l.Cut(6))
	removed := 0
	files.After = func(op string) {
		if strings.HasPrefix(op, "remove") {
			removed++
		}
		for range 16 {
			wantEnd(t, disk.CrashKeeping(50, rng), 6, "after "+op)
		}
	}
	l.SetLowDiskSpace(true)
	if err := l.Cut(6); err != nil || removed < 3 {
		t.Errorf("%d segments were removed: %v", removed, err)
	}
}

func TestSegmentThatAKilledProcessCreatedSurvivesAPowerLoss(t *testing.T) {
	disk := testdisk.NewCrashDisk()
	d, l, err := dirtest.OpenDirLog(disk, dirtest.SmallLog)
	testkit.Must(t, err)
	appendSegment(t, l)
	// The process is killed after it creates the next segment, before it syncs the directory.
	if _, err := disk.Create(l.SegmentPath(l.NextSegment()), fsys.WriteCategoryUnspecified); err != nil {
		t.Fatal(err)
	}
	_, _ = l.Close(), d.Close()
	if d, l, err = dirtest.OpenDirLog(disk, dirtest.SmallLog); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = l.Close(), d.Close() }()
	appendSegment(t, l)
	wantEnd(t, disk.CrashKeeping(0, nil), 2, "after the restart")
}
