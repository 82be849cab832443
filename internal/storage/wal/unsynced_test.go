package wal_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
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

// Safety off promises only this: in whatever order the blocks reached the disk, the log opens as some earlier
// version of itself and can be appended to, crash after crash (fault 41).
func TestUnsyncedLogOpensAsAnEarlierVersion(t *testing.T) {
	opts := dirtest.SmallLog
	opts.NoSync = true
	ends := map[string]int{}
	seeds := testkit.ByForm(21, 60)
	for seed := range uint64(seeds) {
		rng := rand.New(rand.NewPCG(seed, 3))
		var fs fsys.FS = vfs.NewCrashableMem()
		versions := []dirtest.Model{{}}
		for restart := range 4 {
			d, l, err := dirtest.OpenBare(fs, opts) // no comparison with Inspect, which finds more unsynced data
			if err != nil {
				t.Fatalf("seed %d, restart %d: %v", seed, restart, err)
			}
			at := slices.IndexFunc(versions, func(m dirtest.Model) bool { return m.Check(l) == nil })
			if at < 0 {
				t.Fatalf("seed %d, restart %d: the log (%d to %d) matches no earlier version", seed, restart, l.FirstIndex(),
					l.LastIndex())
			}
			if l.Full() {
				ends["unclean"]++
			}
			if at < len(versions)-1 {
				ends["lost some"]++
			}
			if l.LastSeq() > 1 {
				ends["several segments"]++
			}
			// Forget the lost versions. Their indexes get new data, and the old data must never reappear.
			versions = versions[:at+1]
			for range 4 + rng.IntN(20) {
				now := versions[len(versions)-1]
				next := uint64(len(now.Entries)) + 1
				if rng.IntN(6) == 0 && next > 3 {
					next -= 2
				}
				a := wal.Append{
					State:   wal.HardState{Term: uint64(len(versions))},
					Entries: dirtest.MakeEntries(next, next+rng.Uint64N(3), uint64(restart), rng.IntN(4000)),
				}
				dirtest.MustAppend(t, l, a)
				versions = append(versions, now.With(a))
			}
			fs = testdisk.CrashFS(fs, seed*10+uint64(restart), []int{30, 70, 95, 100}[rng.IntN(4)])
			// Directories are synced even with safety off.
			l.Close()
			d.Close()
		}
	}
	if min(ends["unclean"], ends["lost some"], ends["several segments"]) < seeds/3 {
		t.Errorf("too little coverage: %v", ends)
	}
}

// After a failed sync the kernel may consider a page clean, so Open must write the last batch again before it
// syncs.
func TestOpenRewritesTheLastBatch(t *testing.T) {
	w := writeLog(t)
	fs := &testdisk.WatchedFS{FS: w.mem}
	var ops []string
	fs.After = func(op string) { ops = append(ops, op) }
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	testkit.Must(t, err)
	defer d.Close()
	defer l.Close()
	last := w.batches[len(w.batches)-1]
	i := slices.Index(ops, fmt.Sprintf("write at %d of %s", last.start, wal.SegmentName(last.seq)))
	if i < 0 || !slices.Contains(ops[i:], "syncdata "+wal.SegmentName(last.seq)) {
		t.Errorf("the last batch, at %d, is not written and synced again:\n%s", last.start, strings.Join(ops, "\n"))
	}
}

// The durable mark in a segment header reveals corruption at the end of the previous segment, even if the rest
// of the newer segment is unreadable.
func TestSegmentHeaderRevealsEarlierCorruption(t *testing.T) {
	w := writeLog(t)
	fs := w.edit(t, 3, func(b []byte) []byte { clear(b[wal.BlockBytes:]); return b })
	w2 := &writtenLog{mem: fs.(*vfs.MemFS), model: w.model, batches: w.batches}
	var at batchPos
	for _, p := range w.batches {
		if p.seq == 2 {
			at = p
		}
	}
	if got, err := w2.outcome(w2.edit(t, 2, func(b []byte) []byte { b[at.start+9] ^= 1; return b })); got != "corrupt" {
		t.Errorf("%s, %v", got, err)
	}
}

// A read error is corruption, never an empty log (fault 48).
func TestReadFault(t *testing.T) {
	w := writeLog(t)
	for nth := range 6 {
		fs := &readFault{FS: w.mem, left: nth}
		d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
		if err != nil && !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("read %d: %v", nth, err)
		}
		if err == nil {
			if err := w.model.Check(l); fs.left >= 0 && err != nil || fs.left < 0 && !errors.Is(err, storage.ErrCorrupt) {
				t.Errorf("read %d: opened, but %v", nth, err)
			}
			l.Close()
			_ = d.Close()
		}
	}
}

// readFault fails all reads of segments after the first left reads.
type readFault struct {
	fsys.FS
	left int
}

type readFaultFile struct {
	vfs.File
	fs *readFault
}

func (fs *readFault) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	return &readFaultFile{f, fs}, err
}

func (f *readFaultFile) ReadAt(b []byte, at int64) (int, error) {
	if f.fs.left--; f.fs.left < 0 {
		return 0, errors.New("EIO")
	}
	return f.File.ReadAt(b, at)
}
