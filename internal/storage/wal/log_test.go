package wal_test

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A log that is cut regularly keeps reusing the same few files.
func TestCutSegmentsAreReused(t *testing.T) {
	mem := vfs.NewCrashableMem()
	fs := &testdisk.WatchedFS{FS: mem}
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	for i := uint64(1); i <= 400; i++ {
		if i == 100 {
			fs.After = func(op string) {
				if op[:4] == "open" {
					t.Errorf("%s at entry %d, though there are files to recycle", op, i)
				}
			}
		}
		dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(i, i, 1, 3000)})
		testkit.Must(t, l.Cut(i-min(i, 12)))
	}
	names, err := mem.List("/data/log")
	if err != nil || len(names) > 6 || l.LastSeq() < 30 {
		t.Errorf("%d files for segment %d: %v, %v", len(names), l.LastSeq(), names, err)
	}
}

// Prepare stops when enough is zeroed, and appends into the zeroed space make no file grow.
func TestPrepareZeroesAheadOfSmallAppends(t *testing.T) {
	dir := t.TempDir()
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	l, err := d.OpenLog(wal.LogOptions{SegmentBytes: 16 << 20})
	testkit.Must(t, err)
	defer func() { _ = l.Close() }()
	prepare := func() {
		for n, more := 0, true; more; n++ {
			if more, err = l.Prepare(); err != nil || n > 100 {
				t.Fatalf("step %d: %v", n, err)
			}
		}
	}
	size := func() (n int64) {
		files, err := os.ReadDir(dir + "/log")
		testkit.Must(t, err)
		for _, f := range files {
			info, err := f.Info()
			testkit.Must(t, err)
			n += info.Size()
		}
		return n
	}
	var all []wal.Entry
	add := func(count, bytes int) {
		for range count {
			next := dirtest.MakeEntries(l.LastIndex()+1, l.LastIndex()+1, 1, bytes)
			dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: next})
			all = append(all, next...)
		}
	}
	add(25, 23<<10)
	prepare()
	before := size()
	add(4, 2<<20)
	if size() != before {
		t.Errorf("%d bytes grew to %d", before, size())
	}
	add(2, 400<<10)
	before = size()
	prepare()
	if size() != before {
		t.Errorf("zeros were written ahead of large appends: %d bytes grew to %d", before, size())
	}
	add(50, 100)
	prepare()
	if size() == before {
		t.Error("no zeros are written once the appends are small again")
	}
	wantEntries(t, l, all)
}

// On a full disk Append returns ErrFull, and Prepare returns no error (fault 49).
func TestFullDiskFailsAppendButNotPrepare(t *testing.T) {
	fs := &testdisk.FailingDisk{FS: vfs.NewCrashableMem()}
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(1, 1, 1, 24<<10)})
	fs.OnOpen = syscall.ENOSPC
	if more, err := dirtest.Prepare(l); more || err != nil {
		t.Errorf("prepare on a full disk: %v, %v", more, err)
	}
	if err := l.Append(wal.Append{Entries: dirtest.MakeEntries(2, 2, 1, 24<<10)}); !errors.Is(err, storage.ErrFull) {
		t.Errorf("append on a full disk: %v", err)
	}
	fs.OnOpen = nil
	d2, l2, err := dirtest.OpenDirLog(testdisk.CrashFS(fs.FS, 1, 50), dirtest.SmallLog)
	if err != nil || l2.LastIndex() != 1 {
		t.Fatalf("afterwards: %v", err)
	}
	_ = l2.Close()
	_ = d2.Close()
}

// A half-written batch fails the append, and its entry is absent after a restart (fault 47).
func TestShortWrite(t *testing.T) {
	fs := &testdisk.FailingDisk{FS: vfs.NewCrashableMem()}
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	testkit.Must(t, err)
	dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(1, 1, 1, 100)})
	fs.OnWrite = errors.New("EIO")
	if err := l.Append(wal.Append{Entries: dirtest.MakeEntries(2, 2, 1, 9000)}); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("a failed write: %v", err)
	}
	if _, err := l.Prepare(); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("prepare afterwards: %v", err)
	}
	_ = l.Close()
	_ = d.Close()
	fs.OnWrite = nil
	d, l, err = dirtest.OpenDirLog(fs, dirtest.SmallLog)
	if err != nil || l.LastIndex() != 1 {
		t.Fatalf("opened again: %v", err)
	}
	dirtest.MustAppend(t, l, wal.Append{Entries: dirtest.MakeEntries(2, 2, 1, 50)})
	wantEntries(t, l, append(dirtest.MakeEntries(1, 1, 1, 100), dirtest.MakeEntries(2, 2, 1, 50)...))
	_ = l.Close()
	_ = d.Close()
}

// While the log is appended to, cut and recycled, a reader gets either the entry as it was appended or ErrCut.
func TestConcurrentReads(t *testing.T) {
	d, l, err := dirtest.OpenDirLog(vfs.NewCrashableMem(), dirtest.SmallLog)
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	var stop atomic.Bool
	var fromDisk atomic.Int64
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for !stop.Load() {
				lo, last := l.FirstIndex(), l.LastIndex()
				if lo > last {
					continue
				}
				got, err := l.Entries(nil, lo, last+1, 0)
				if errors.Is(err, storage.ErrCut) {
					continue
				}
				if err != nil || uint64(len(got)) != last+1-lo {
					t.Errorf("%d to %d: %d entries, %v", lo, last, len(got), err)
					return
				}
				for i, e := range got {
					if e.Index != lo+uint64(i) || len(e.Data) < 2 || e.Data[0] != byte(e.Index) {
						t.Errorf("entry %d: %+v", lo+uint64(i), e.Index)
						return
					}
				}
				fromDisk.Add(1)
			}
		})
	}
	for i := uint64(1); i <= 1500; i++ {
		dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(i, i, 1, 2000)})
		if i%40 == 0 {
			testkit.Must(t, l.Cut(i-20))
		}
	}
	stop.Store(true)
	wg.Wait()
	if fromDisk.Load() == 0 {
		t.Error("no reader read anything")
	}
}

// Open refuses a segment of another node, another cluster or a newer format, and writes nothing (faults 62,
// 65).
func TestForeignSegments(t *testing.T) {
	w := writeLog(t)
	header := func(change func(h *wal.SegmentHeader)) fsys.FS {
		return w.edit(t, 2, func(b []byte) []byte {
			var h wal.SegmentHeader
			if !h.Decode(b) {
				t.Fatal("no header")
			}
			change(&h)
			h.Encode(b)
			return b
		})
	}
	for _, c := range []struct {
		fs   fsys.FS
		want error
	}{
		{header(func(h *wal.SegmentHeader) { h.SetNode(2) }), storage.ErrForeign},
		{header(func(h *wal.SegmentHeader) { h.SetCluster([16]byte{3: 1}) }), storage.ErrForeign},
		{header(func(h *wal.SegmentHeader) { h.SetVersion(2) }), storage.ErrVersion},
	} {
		before := c.fs.(*vfs.MemFS).String()
		if _, _, err := dirtest.OpenDirLog(c.fs, dirtest.SmallLog); !errors.Is(err, c.want) {
			t.Errorf("%v, want %v", err, c.want)
		}
		if after := c.fs.(*vfs.MemFS).String(); after != before {
			t.Errorf("changed:\n%s\n%s", before, after)
		}
	}
}

// wantEntries fails the test unless the log contains entries.
func wantEntries(t *testing.T, l *wal.Log, entries []wal.Entry) {
	t.Helper()
	got, err := l.Entries(nil, entries[0].Index, entries[len(entries)-1].Index+1, 0)
	same := func(x, y wal.Entry) bool {
		return x.Index == y.Index && x.Term == y.Term && bytes.Equal(x.Data, y.Data)
	}
	if err != nil || !slices.EqualFunc(got, entries, same) {
		t.Fatalf("%d of %d entries from %d on, or others: %v", len(got), len(entries), entries[0].Index, err)
	}
}

func TestInvalidSegmentSizesAreRefused(t *testing.T) {
	d, l, err := dirtest.OpenDirLog(vfs.NewCrashableMem(), dirtest.SmallLog)
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	for _, size := range []int64{1, 2 << 30} {
		if _, err := d.OpenLog(wal.LogOptions{SegmentBytes: size}); err == nil {
			t.Errorf("segments of %d bytes", size)
		}
	}
}

// A directory that was created with safety off never syncs its log, and cannot be opened with safety on.
func TestSafetyOff(t *testing.T) {
	mem := vfs.NewCrashableMem()
	d, err := datadir.Open(datadir.Options{Dir: "/d", FS: mem, Node: 1, SafetyOff: true})
	testkit.Must(t, err)
	l, err := d.OpenLog(dirtest.SmallLog)
	testkit.Must(t, err)
	if !l.Options().NoSync {
		t.Error("the log syncs in a directory that is marked safety off")
	}
	_ = l.Close()
	_ = d.Close()
	if _, err := datadir.Open(datadir.Options{Dir: "/d", FS: mem, Node: 1}); !errors.Is(err, storage.ErrSafety) {
		t.Errorf("opened as a safe one: %v", err)
	}
}

// ReadRange returns as many entries as fit into an answer, counting down from the last one requested.
func TestReadRangeReturnsWhatFits(t *testing.T) {
	d, l, err := dirtest.OpenDirLog(vfs.NewCrashableMem(), wal.LogOptions{})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	for i := uint64(1); i <= 20; i++ {
		if err := l.Append(wal.Append{
			State:   wal.HardState{Term: 1},
			Entries: []wal.Entry{{Index: i, Term: 1, Data: make([]byte, 300<<10)}},
		}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		q     wal.RangeQuery
		ok    bool
		first uint64
	}{
		{wal.RangeQuery{2, 10, 11}, true, 8},
		{wal.RangeQuery{9, 10, 10}, true, 9},
		{wal.RangeQuery{1, 2, 3}, true, 1},
		{wal.RangeQuery{1, 20, 21}, true, 18},
		{wal.RangeQuery{1, 21, 21}, false, 0},
		{wal.RangeQuery{1, 0, 1}, false, 0},
		{wal.RangeQuery{5, 4, 5}, false, 0},
	} {
		x, ok, err := l.ReadRange(c.q)
		if err != nil || ok != c.ok || ok && (x.Entries[0].Index != c.first ||
			x.Check(wal.Anchor{Index: c.q.Anchor, Term: 1}, c.q.Last) != nil) {
			t.Errorf("%+v: %v, %v, %d entries", c.q, ok, err, len(x.Entries))
		}
	}
}
