package testdisk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// unsyncedFile returns a disk with an unsynced new file, and an old file of two synced sectors. An unsynced
// write covers the old file's second sector and two more.
func unsyncedFile(t *testing.T) *CrashDisk {
	t.Helper()
	d := NewCrashDisk()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(fsys.MakeDirs(d, "/data"))
	f, err := d.Create("/data/old", vfs.WriteCategoryUnspecified)
	must(err)
	_, err = f.Write(bytes.Repeat([]byte{1}, 2*sectorBytes))
	must(err)
	must(f.Sync())
	must(fsys.SyncDir(d, "/data"))
	_, err = f.WriteAt(bytes.Repeat([]byte{2}, 3*sectorBytes), sectorBytes)
	must(err)
	_, err = d.Create("/data/new", vfs.WriteCategoryUnspecified)
	must(err)
	return d
}

// A crash keeps all synced data. Every kind of loss of unsynced data occurs, and the same seed gives the same
// result.
func TestCrashDisk(t *testing.T) {
	var seen CrashReport
	kept, all := 0, 0
	for seed := range uint64(200) {
		after, report := unsyncedFile(t).Crash(rand.New(rand.NewPCG(seed, 1)))
		again, _ := unsyncedFile(t).Crash(rand.New(rand.NewPCG(seed, 1)))
		if !reflect.DeepEqual(after.names, again.names) {
			t.Fatalf("seed %d: two outcomes", seed)
		}
		f := after.names["/data/old"]
		if f == nil || len(f.data) < 2*sectorBytes || f.data[0] != 1 || f.data[sectorBytes] == 0 {
			t.Fatalf("seed %d: what was synced is gone: %v", seed, f)
		}
		if (after.names["/data/new"] == nil) != report.Names {
			t.Fatalf("seed %d: the new name is there: %v, left: %+v", seed, !report.Names, report)
		}
		if bytes.Count(f.data, []byte{2}) == 3*sectorBytes {
			all++
		}
		if f.data[sectorBytes] == 2 {
			kept++
		}
		seen = CrashReport{
			seen.Lost || report.Lost, seen.Torn || report.Torn, seen.Reordered || report.Reordered, seen.Zeros ||
				report.Zeros, seen.Names || report.Names,
		}
	}
	if seen != (CrashReport{true, true, true, true, true}) || all == 0 || kept == 0 || kept == 200 {
		t.Errorf("of 200 crashes all was left by %d, a sector by %d, and %+v was seen", all, kept, seen)
	}
	bare, _ := unsyncedFile(t).Crash(nil)
	if f := bare.names["/data/old"]; bare.names["/data/new"] != nil ||
		!bytes.Equal(f.data, bytes.Repeat([]byte{1}, 2*sectorBytes)) {
		t.Error("unsynced data survived a crash without a random source")
	}
}

// After a failed sync, the next sync succeeds without writing anything, so a power loss drops the data.
func TestCrashDiskForgetsAfterFailedSync(t *testing.T) {
	d := unsyncedFile(t)
	fail := error(syscall.EIO)
	f, err := FaultFS(d, func(_ string, bytes int) Fault {
		if bytes == 0 {
			return Fault{Err: fail}
		}
		return Fault{}
	}).OpenReadWrite("/data/old", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); !errors.Is(err, fail) {
		t.Fatal(err)
	}
	fail = nil
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	after, _ := d.Crash(nil)
	if f := after.names["/data/old"]; bytes.Contains(f.data, []byte{2}) {
		t.Error("a sync after a failed one wrote what that one was for")
	}
}
