package repair_test

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/repair"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// withCorruptValue returns a disk whose state has 96 values in four value files. The first value of one is corrupt,
// and so is its entry, unless the log was cut.
func withCorruptValue(t *testing.T, file int, cut bool) *testdisk.CrashDisk {
	disk := testdisk.NewCrashDisk()
	b := dirtest.OpenBulk(t, disk, "/data")
	b.Insert(0, 48)
	b.InsertJoined(48, 96, 8_100, nil)
	b.Must(b.S.Flush())
	if cut {
		b.Cut()
	}
	dirtest.FlipByte(t, disk, b.ValueFiles()[file], 4096+500)
	b.Close()
	return disk
}

// salvage marks a directory as a start does, and opens it for repair. done closes it.
func salvage(t *testing.T, files fsys.FS) (s *repair.Salvage, done func()) {
	t.Helper()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1})
	if err == nil {
		err = d.MarkLoss(storage.LostLog, errors.New("found out"))
	}
	if err == nil {
		s, err = repair.Open(d, 0, nil)
	}
	testkit.Must(t, err)
	return s, func() { _, _ = s.Close(), d.Close() }
}

// takeEntries gives s the entries that it wants, as far as one of the others has them.
func takeEntries(t *testing.T, s *repair.Salvage, others ...*repair.Salvage) {
	t.Helper()
	floor, _ := s.Floor()
	for more := true; more; {
		more = false
		for _, other := range others {
			if q, ok := s.NextQuery(floor); ok {
				x, ok, err := other.ReadRange(q)
				more = more || ok
				if ok {
					err = s.AddRange(&x)
				}
				testkit.Must(t, err)
			}
		}
	}
}

func TestNodesWithDifferentCorruptValuesRepairEachOther(t *testing.T) {
	t.Parallel()
	disks := []*testdisk.CrashDisk{withCorruptValue(t, 0, false), withCorruptValue(t, 2, false)}
	first, closeFirst := salvage(t, disks[0])
	second, closeSecond := salvage(t, disks[1])
	for _, s := range []*repair.Salvage{first, second} {
		if done, err := s.Repair(dirtest.SmallLog); done != nil || err != nil || s.OfferIndex() != 0 {
			t.Fatalf("alone: repaired %+v, %v; offers the state of entry %d", done, err, s.OfferIndex())
		}
	}
	takeEntries(t, first, second)
	takeEntries(t, second, first)
	for _, s := range []*repair.Salvage{first, second} {
		if done, err := s.Repair(dirtest.SmallLog); done == nil || done.Applied != 12 || err != nil {
			t.Fatalf("repaired %+v, %v", done, err)
		}
	}
	closeFirst()
	closeSecond()
	for _, disk := range disks {
		dirtest.OpenBulk(t, disk.CrashKeeping(0, nil), "/data").Holds(dirtest.Numbers(0, 96)...)
	}
}

func TestCorruptValueBelowEveryLogNeedsACheckpoint(t *testing.T) {
	t.Parallel()
	s, done := salvage(t, withCorruptValue(t, 1, true))
	defer done()
	other, otherDone := salvage(t, withCorruptValue(t, 0, true))
	defer otherDone()
	takeEntries(t, s, other)
	if repaired, err := s.Repair(dirtest.SmallLog); repaired != nil || err != nil {
		t.Errorf("repaired %+v, %v", repaired, err)
	}
}

func TestPowerLossWhileValuesAreRestored(t *testing.T) {
	t.Parallel()
	other, otherDone := salvage(t, withCorruptValue(t, 0, false))
	defer otherDone()
	disk, rng := withCorruptValue(t, 2, false), rand.New(rand.NewPCG(1, 1))
	watched := &testdisk.WatchedFS{FS: disk}
	s, done := salvage(t, watched)
	takeEntries(t, s, other)
	var mu sync.Mutex // Pebble writes from its own goroutines
	var images []*testdisk.CrashDisk
	watched.After = func(string) {
		mu.Lock()
		defer mu.Unlock()
		images = append(images, disk.CrashKeeping(50, rng))
	}
	if repaired, err := s.Repair(dirtest.SmallLog); repaired == nil {
		t.Fatal(err)
	}
	done()
	for i := 0; i < len(images); i += testkit.ByForm(3, 1) {
		image := images[i]
		s, done := salvage(t, image)
		takeEntries(t, s, other)
		if repaired, err := s.Repair(dirtest.SmallLog); repaired == nil {
			t.Fatal(err)
		}
		done()
		b := dirtest.OpenBulk(t, image, "/data")
		b.Holds(dirtest.Numbers(0, 96)...)
		b.Close()
	}
}
