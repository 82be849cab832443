package wal_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// batchPos is the position and the size of a batch, without its padding.
type batchPos struct {
	seq         uint64
	start, used int64
}

// writtenLog is a log on an in-memory file system, with the positions of its batches.
type writtenLog struct {
	mem     *vfs.MemFS
	model   dirtest.Model
	batches []batchPos
}

// writeLog writes a log of three segments, the last of which holds several batches.
func writeLog(t testing.TB) *writtenLog {
	w := &writtenLog{mem: vfs.NewCrashableMem()}
	d, l, err := dirtest.OpenDirLog(w.mem, dirtest.SmallLog)
	testkit.Must(t, err)
	state := wal.HardState{Term: 2, Vote: 1}
	for i := uint64(1); l.LastSeq() < 3 || w.batches[len(w.batches)-3].seq != 3; i++ {
		a := wal.Append{
			State:   state,
			Entries: []wal.Entry{{Index: i, Term: 2, Data: []byte(strings.Repeat(fmt.Sprint("entry ", i), int(i%7)*150))}},
		}
		testkit.Must(t, l.Append(a))
		w.model = w.model.With(a)
		start := int64(0)
		if seg := l.Live()[len(l.Live())-1]; seg.End() == int64(len(l.Buf())) {
			start = wal.BlockBytes
		} else {
			start = seg.End() - int64(len(l.Buf()))
		}
		used := l.Buf()
		if start == wal.BlockBytes {
			used = used[wal.BlockBytes:]
		}
		w.batches = append(w.batches, batchPos{
			l.LastSeq(), start,
			wal.BatchHeaderBytes + int64(binary.LittleEndian.Uint32(used[28:])),
		})
	}
	l.Close()
	d.Close()
	return w
}

// edit returns a copy of the file system in which one file was changed.
func (w *writtenLog) edit(t testing.TB, seq uint64, change func([]byte) []byte) fsys.FS {
	t.Helper()
	fs := testdisk.CrashFS(w.mem, 1, 100)
	path := "/data/log/" + wal.SegmentName(seq)
	f, err := fs.Open(path)
	testkit.Must(t, err)
	b, err := io.ReadAll(f)
	f.Close()
	testkit.Must(t, err)
	f, err = fs.Create(path, vfs.WriteCategoryUnspecified)
	testkit.Must(t, err)
	if _, err := f.Write(change(b)); err != nil {
		t.Fatal(err)
	}
	f.Close()
	return fs
}

// outcome opens the log and returns "intact", "end" if only the last batch is missing, or "corrupt".
func (w *writtenLog) outcome(fs fsys.FS) (string, error) {
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	if errors.Is(err, storage.ErrCorrupt) {
		return "corrupt", nil
	}
	if err != nil {
		return "", err
	}
	defer d.Close()
	defer l.Close()
	if err = w.model.Check(l); err == nil {
		return "intact", nil
	}
	less := w.model
	less.Entries = less.Entries[:len(less.Entries)-1]
	return "end", less.Check(l)
}

// A flipped bit is corruption if a later durable mark covers its batch. In the last batch it looks like a torn
// append and ends the log. In padding it has no effect (C14; faults 40, 42, 56).
func TestBitFlips(t *testing.T) {
	w := writeLog(t)
	last := w.batches[len(w.batches)-1]
	seen := map[string]int{}
	flip := func(seq uint64, offset int64, want string) {
		fs := w.edit(t, seq, func(b []byte) []byte { b[offset] ^= 1 << (offset % 8); return b })
		got, err := w.outcome(fs)
		if err != nil || got != want {
			t.Fatalf("bit flipped at %d in segment %d: %s, %v; want %s", offset, seq, got, err, want)
		}
		seen[got]++
	}
	for seq := uint64(1); seq <= 3; seq++ {
		for offset := int64(0); offset < wal.SegmentHeaderBytes; offset++ {
			flip(seq, offset, "corrupt")
		}
		flip(seq, wal.SegmentHeaderBytes, "intact")
	}
	for i, p := range w.batches {
		stride := testkit.ByForm[int64](7, 1)
		if i == 0 || p == last {
			stride = 1
		}
		want := "corrupt"
		if p == last {
			want = "end"
		}
		for offset := p.start; offset < p.start+p.used; offset += stride + (offset-p.start)/90*23*stride {
			flip(p.seq, offset, want)
		}
		flip(p.seq, p.start+p.used-1, want)
		if p.used%wal.BlockBytes != 0 {
			flip(p.seq, p.start+p.used, "intact")
		}
	}
	if seen["corrupt"] < testkit.ByForm(250, 500) || seen["end"] < 50 || seen["intact"] < 10 {
		t.Errorf("tried too little: %v", seen)
	}
}

// Older segments are cut only after the next one's first batch is synced. So if that batch is the only one left
// and is unreadable, it is corrupt and not torn.
func TestCorruptOnlyBatchIsNotTakenForTorn(t *testing.T) {
	w := &writtenLog{mem: vfs.NewCrashableMem()}
	d, l, err := dirtest.OpenDirLog(w.mem, dirtest.SmallLog)
	testkit.Must(t, err)
	i := uint64(0)
	for l.LastSeq() < 3 {
		i++
		if err := l.Append(wal.Append{
			State:   wal.HardState{Term: 2, Vote: 1},
			Entries: []wal.Entry{{Index: i, Term: 2, Data: make([]byte, 1000)}},
		}); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Must(t, l.Cut(i))
	if l.FirstIndex() != i {
		t.Fatalf("the log begins at %d, with a segment for %d", l.FirstIndex(), i)
	}
	l.Close()
	d.Close()
	for _, offset := range []int64{0, 17, wal.BlockBytes, wal.BlockBytes + 83, wal.BlockBytes + 700} {
		fs := w.edit(t, 3, func(b []byte) []byte { b[offset] ^= 4; return b })
		if d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("a bit is flipped at %d: %v", offset, err)
			if err == nil {
				l.Close()
				d.Close()
			}
		}
	}
}

// The last batch may be torn at any offset, and be followed by the end of the file, by zeros or by old bytes.
// All earlier batches survive (faults 40–42).
func TestTornTail(t *testing.T) {
	w := writeLog(t)
	last := w.batches[len(w.batches)-1]
	for keep := int64(0); keep <= last.used; keep = keep + 1 + keep/100*3 {
		want := "end"
		if keep == last.used {
			want = "intact"
		}
		tails := map[string]func(b []byte) []byte{
			"cut off": func(b []byte) []byte { return b[:last.start+keep] },
			"zeros":   func(b []byte) []byte { clear(b[last.start+keep:]); return b },
			"old bytes": func(b []byte) []byte {
				copy(b[last.start+keep:], b[w.batches[len(w.batches)-2].start+keep:last.start])
				return b
			},
		}
		for name, tear := range tails {
			if keep == 0 && name == "old bytes" || keep < last.used && name == "old bytes" && keep > last.used-4 {
				continue // the old bytes may equal the new ones by chance
			}
			if got, err := w.outcome(w.edit(t, last.seq, tear)); err != nil || got != want {
				t.Fatalf("%d of %d bytes and %s: %s, %v; want %s", keep, last.used, name, got, err, want)
			}
		}
	}
}

// A segment that is truncated below the durable mark, emptied or removed is corruption. An empty spare segment
// is not (faults 58, 64).
func TestTruncation(t *testing.T) {
	w := writeLog(t)
	last := w.batches[len(w.batches)-1]
	for seq := uint64(1); seq <= 2; seq++ {
		for size := int64(0); size <= dirtest.SmallLog.SegmentBytes; size += 1536 {
			want := "corrupt"
			if covered(w.batches, seq, size) {
				want = "intact"
			}
			fs := w.edit(t, seq, func(b []byte) []byte { return b[:min(size, int64(len(b)))] })
			if got, err := w.outcome(fs); err != nil || got != want {
				t.Fatalf("segment %d cut off at %d: %s, %v; want %s", seq, size, got, err, want)
			}
		}
	}
	for size := int64(0); size < last.start+last.used; size += 512 {
		// No later durable mark can reveal this loss; only datadir.CheckBounds and the peers can. The log must
		// still open as a valid prefix.
		d, l, err := dirtest.OpenDirLog(w.edit(t, 3, func(b []byte) []byte { return b[:size] }), dirtest.SmallLog)
		if err != nil {
			t.Fatalf("last segment cut off at %d: %v", size, err)
		}
		less := w.model
		less.Entries = less.Entries[:l.LastIndex()]
		if err := less.Check(l); err != nil || l.LastIndex() == uint64(len(w.model.Entries)) {
			t.Fatalf("last segment cut off at %d: %v", size, err)
		}
		l.Close()
		d.Close()
	}
	fs := testdisk.CrashFS(w.mem, 1, 100)
	testkit.Must(t, fs.Remove("/data/log/"+wal.SegmentName(2)))
	if got, err := w.outcome(fs); got != "corrupt" {
		t.Errorf("segment 2 removed: %s, %v", got, err)
	}
	for seq := uint64(1); seq <= 3; seq++ {
		_ = fs.Remove("/data/log/" + wal.SegmentName(seq))
	}
	if got, err := w.outcome(fs); got != "corrupt" {
		t.Errorf("all segments removed: %s, %v", got, err)
	}
	f, err := w.mem.Create("/data/log/"+wal.SegmentName(4), vfs.WriteCategoryUnspecified)
	testkit.Must(t, err)
	f.Close()
	if got, err := w.outcome(testdisk.CrashFS(w.mem, 1, 100)); err != nil || got != "intact" {
		t.Errorf("an empty spare segment: %s, %v", got, err)
	}
}

// covered reports whether all batches of segment seq end at or before size.
func covered(places []batchPos, seq uint64, size int64) bool {
	for _, p := range places {
		if p.seq == seq && p.start+p.used > size {
			return false
		}
	}
	return true
}

// Bytes that were written for another segment number, as a recycled file holds them, never validate [6.3].
func TestStaleRecords(t *testing.T) {
	w := writeLog(t)
	var old []byte
	w.edit(t, 2, func(b []byte) []byte { old = append([]byte(nil), b...); return b })
	last := w.batches[len(w.batches)-1]
	// Use a whole old file as the next spare segment.
	fs := testdisk.CrashFS(w.mem, 1, 100)
	f, err := fs.Create("/data/log/"+wal.SegmentName(4), vfs.WriteCategoryUnspecified)
	testkit.Must(t, err)
	f.Write(old)
	f.Close()
	if got, err := w.outcome(fs); err != nil || got != "intact" {
		t.Errorf("an old file as the next one: %s, %v", got, err)
	}
	// Put old batches directly after the last batch of the active segment.
	end := last.start + wal.RoundUp(last.used)
	fs = w.edit(t, 3, func(b []byte) []byte { return append(b[:end:end], old[wal.BlockBytes:]...) })
	if got, err := w.outcome(fs); err != nil || got != "intact" {
		t.Errorf("old batches after the last: %s, %v", got, err)
	}
}

// Reading an entry that became corrupt after Open returns an error, not the data (fault 48).
func TestReadingACorruptEntryFails(t *testing.T) {
	w := writeLog(t)
	d, l, err := dirtest.OpenDirLog(w.mem, dirtest.SmallLog)
	testkit.Must(t, err)
	defer d.Close()
	defer l.Close()
	f, err := w.mem.OpenReadWrite("/data/log/"+wal.SegmentName(1), vfs.WriteCategoryUnspecified)
	testkit.Must(t, err)
	_, _ = f.WriteAt([]byte{0xAA, 0xAA}, w.batches[3].start+w.batches[3].used-2)
	f.Close()
	if _, err := l.Entries(nil, 4, 5, 0); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("reading a corrupt entry: %v", err)
	}
	if _, err := l.Entries(nil, 5, 6, 0); err != nil {
		t.Errorf("reading the next entry: %v", err)
	}
}

// Open makes durable whatever it finds in the page cache, even if the previous process's sync failed (fault
// 44).
func TestOpenSyncsDataLeftInPageCache(t *testing.T) {
	mem := vfs.NewCrashableMem()
	fs := &testdisk.FailingDisk{FS: mem}
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	testkit.Must(t, err)
	m := dirtest.Model{}.With(wal.Append{State: wal.HardState{Term: 1}, Entries: []wal.Entry{{Index: 1, Term: 1}}})
	testkit.Must(t, l.Append(wal.Append{State: m.State, Entries: m.Entries}))
	fs.OnSync = errors.New("EIO")
	err = l.Append(wal.Append{Entries: []wal.Entry{{Index: 2, Term: 1}}})
	if !errors.Is(err, storage.ErrDisk) {
		t.Fatalf("a failed sync: %v", err)
	}
	if again := l.Append(wal.Append{Entries: []wal.Entry{{Index: 2, Term: 1}}}); !errors.Is(again, err) {
		t.Errorf("the next append: %v", again)
	}
	if err := l.Cut(1); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("a cut afterwards: %v", err)
	}
	if l.LastIndex() != 1 {
		t.Errorf("last index %d after the failure", l.LastIndex())
	}
	l.Close()
	d.Close()

	d, l, err = dirtest.OpenDirLog(mem, dirtest.SmallLog)
	testkit.Must(t, err)
	if l.LastIndex() != 2 {
		t.Fatalf("last index %d in the page cache", l.LastIndex())
	}
	d2, l2, err := dirtest.OpenDirLog(testdisk.CrashFS(mem, 1, 0), dirtest.SmallLog)
	if err != nil || l2.LastIndex() != 2 {
		t.Fatalf("after opening and a loss of power: %v, last index %d", err, l2.LastIndex())
	}
	for _, c := range []io.Closer{l, d, l2, d2} {
		c.Close()
	}
}
