package wal_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// scrubbedLog returns an open log of several segments.
func scrubbedLog(t *testing.T, files fsys.FS) *wal.Log {
	t.Helper()
	d, l, err := dirtest.OpenBare(files, dirtest.SmallLog)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = l.Close(); _ = d.Close() })
	for i := uint64(1); i <= 40; i += 4 {
		dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(i, i+3, 1, 2000)})
	}
	if len(l.Live()) < 4 {
		t.Fatalf("%d segments", len(l.Live()))
	}
	return l
}

// Scrub finds a flipped bit in any segment of an open log (C14; fault 56).
func TestScrubLog(t *testing.T) {
	mem := vfs.NewCrashableMem()
	l := scrubbedLog(t, mem)
	read := 0
	if err := l.Scrub(func(n int) error { read += n; return nil }); err != nil || read == 0 {
		t.Fatalf("an intact log: %v, %d bytes", err, read)
	}
	for _, seg := range l.Live() {
		for _, at := range []int64{
			20, wal.BlockBytes + 9, wal.BlockBytes + wal.BatchHeaderBytes + 50,
			seg.End() - wal.BlockBytes,
		} {
			path := l.SegmentPath(seg.Seq())
			dirtest.FlipByte(t, mem, path, at)
			if err := l.Scrub(dirtest.Unpaced); !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), path) {
				t.Errorf("a bit at %d of %s: %v", at, path, err)
			}
			dirtest.FlipByte(t, mem, path, at)
		}
	}
	if err := l.Scrub(dirtest.Unpaced); err != nil {
		t.Errorf("all as it was: %v", err)
	}
	over := errors.New("over")
	if err := l.Scrub(func(int) error { return over }); !errors.Is(err, over) {
		t.Errorf("who paces ends it: %v", err)
	}
}

// Segments that are cut and reused during a scrub are not reported as corrupt.
func TestScrubIgnoresRecycledSegments(t *testing.T) {
	files := &hookFS{FS: vfs.NewCrashableMem()}
	l := scrubbedLog(t, files)
	next := l.LastIndex() + 1
	work := func() {
		for range 5 {
			dirtest.MustAppend(t, l, wal.Append{Entries: dirtest.MakeEntries(next, next+3, 1, 2000)})
			next += 4
		}
		testkit.Must(t, l.Cut(next-2))
	}
	if err := l.Scrub(func(int) error { work(); return nil }); err != nil {
		t.Errorf("cut between two reads: %v", err)
	}
	files.read = func() { files.read = nil; work(); work() } // overwrites the file that is being read
	if err := l.Scrub(dirtest.Unpaced); err != nil {
		t.Errorf("cut and written over before a read: %v", err)
	}
	if files.read != nil {
		t.Error("nothing was read")
	}
}

// hookFS calls read before a file that is open for writing is read.
type hookFS struct {
	fsys.FS
	read func()
}

func (h *hookFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := h.FS.OpenReadWrite(name, c, o...)
	return &hookFile{f, h}, err
}

type hookFile struct {
	vfs.File
	fs *hookFS
}

func (f *hookFile) ReadAt(b []byte, at int64) (int, error) {
	if f.fs.read != nil {
		f.fs.read()
	}
	return f.File.ReadAt(b, at)
}
