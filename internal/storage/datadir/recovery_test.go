package datadir_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The power fails after each file operation of marking a directory as corrupt and installing a confirmed
// checkpoint. Once marked, the directory is either still marked and has all its old files, or recovered with
// the confirmed term and vote. The node can never vote from the old data (C14).
func TestCrashWhileInstallingAConfirmedCheckpoint(t *testing.T) {
	testkit.Slow(t)
	src := newSource(t)
	mem := vfs.NewCrashableMem()
	fs := &testdisk.WatchedFS{FS: mem}
	dirtest.NewTarget(t, mem)
	want := wal.HardState{Term: dirtest.SourceTerm + 2, Vote: 3, Commit: dirtest.SourceIndex}
	confirmed := datadir.Confirmation{ID: src.Checkpoint.Manifest.ID, Term: want.Term, Leader: want.Vote}
	var images, olds, news int
	marked, switched := false, false
	var mu sync.Mutex // Pebble writes from its own goroutines
	crash := func(op string) {
		mu.Lock()
		defer mu.Unlock()
		for _, percent := range crashPercents {
			if images++; skipsImage(images, op) {
				continue
			}
			clone := dirtest.CrashImage(t, mem, uint64(images), percent)
			o, err := dirtest.Start(clone)
			loss := storage.Loss(0)
			if o.D != nil {
				loss = o.D.Loss()
			}
			switch {
			case err == nil && loss == 0 && o.L.HardState() == want && o.S.AppliedIndex() == dirtest.SourceIndex &&
				o.L.FirstIndex() == dirtest.SourceIndex+1:
				news++
			case switched, marked && loss != storage.LostPromise, !marked && err != nil:
				t.Errorf("image %d (%s), %d %%: loss %d, error %v", images, op, percent, loss, err)
			default:
				olds++
				if kept := dirtest.Names(t, clone); !slices.Contains(kept, wal.DirName) || !slices.Contains(kept, kv.DirName) {
					t.Errorf("image %d (%s), %d %%: %v is left of what was there", images, op, percent, kept)
				}
			}
			o.Close()
		}
	}
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1})
	testkit.Must(t, err)
	fs.After = crash
	testkit.Must(t, d.MarkLoss(storage.LostPromise, errors.New("found out")))
	marked = true
	if why := d.CorruptionCause(); !errors.Is(why, storage.ErrCorrupt) || !strings.Contains(why.Error(), "found out") {
		t.Errorf("the cause is %v", why)
	}
	testkit.Must(t, src.FetchConfirmed(d, confirmed))
	if m, err := d.Install(dirtest.SmallLog); err != nil || m == nil {
		t.Fatalf("installed %v, %v", m, err)
	}
	switched = true
	crash("at the end")
	fs.After = nil
	if c, _, ok := d.Confirmation(); ok {
		t.Errorf("the confirmation %+v is left", c)
	}
	if left := dirtest.Names(t, mem); d.CorruptionCause() != nil || slices.Contains(left, datadir.CauseName) {
		t.Errorf("%v, and %v is left", d.CorruptionCause(), left)
	}
	_ = d.Close()
	if olds < 100/imageStride() || news < 20/imageStride() {
		t.Errorf("%d images were corrupt, %d recovered: too few", olds, news)
	}
}

// With LostPromise, a checkpoint is installed only if it was confirmed after the directory was marked.
func TestLostPromiseNeedsALaterConfirmation(t *testing.T) {
	src := newSource(t)
	id := src.Checkpoint.Manifest.ID
	for _, c := range []struct {
		what      string
		before    *datadir.Confirmation // confirmation of a fetch before the directory is marked
		after     *datadir.Confirmation // confirmation of a fetch afterwards
		recovered bool
	}{
		{"nothing", nil, nil, false},
		{"not confirmed", nil, &datadir.Confirmation{}, false},
		{"confirmed before the loss", &datadir.Confirmation{id, dirtest.SourceTerm, 2}, nil, false},
		{"confirmed", nil, &datadir.Confirmation{id, dirtest.SourceTerm, 2}, true},
	} {
		mem := vfs.NewCrashableMem()
		dirtest.NewTarget(t, mem)
		d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
		testkit.Must(t, err)
		fetch := func(with *datadir.Confirmation) {
			switch {
			case with == nil:
			case with.Term == 0:
				err = src.FetchAll(d, 20_000)
			default:
				err = src.FetchConfirmed(d, *with)
			}
			testkit.Must(t, err)
		}
		fetch(c.before)
		testkit.Must(t, d.MarkLoss(storage.LostPromise, errors.New("found out")))
		fetch(c.after)
		m, err := d.Install(dirtest.SmallLog)
		if err != nil || (m != nil) != c.recovered || (d.Loss() == 0) != c.recovered {
			t.Errorf("%s: installed %v, loss %d, %v", c.what, m, d.Loss(), err)
		}
		_ = d.Close()
	}
}

// A confirmation must name the fetched checkpoint, and a term no older than the checkpoint's. A corrupt one is
// ignored.
func TestConfirmationMustMatchItsCheckpoint(t *testing.T) {
	src := newSource(t)
	id := src.Checkpoint.Manifest.ID
	mem := vfs.NewCrashableMem()
	dirtest.NewTarget(t, mem)
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	for _, c := range []datadir.Confirmation{{[16]byte{1}, dirtest.SourceTerm, 2}, {id, dirtest.SourceTerm - 1, 2}} {
		if err := src.FetchConfirmed(d, c); !errors.Is(err, storage.ErrFetched) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	good := datadir.Confirmation{id, dirtest.SourceTerm, 2}
	testkit.Must(t, src.FetchConfirmed(d, good))
	if c, m, ok := d.Confirmation(); !ok || c != good || m.Index != dirtest.SourceIndex {
		t.Errorf("%+v of entry %d, %v", c, m.Index, ok)
	}
	for at := range int64(datadir.ConfirmedBytes) {
		dirtest.FlipByte(t, mem, "/data/fetch/CONFIRMED", at)
		if c, _, ok := d.Confirmation(); ok {
			t.Errorf("byte %d flipped: %+v", at, c)
		}
		dirtest.FlipByte(t, mem, "/data/fetch/CONFIRMED", at)
	}
}

// KnowsOthers finds other nodes in either list, even if the identity file or the other list is corrupt.
func TestKnowsOthers(t *testing.T) {
	mem := vfs.NewCrashableMem()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	knows := func(want bool, what string) {
		t.Helper()
		if got := datadir.KnowsOthers(mem, "/data", 1); got != want {
			t.Errorf("%s: %v", what, got)
		}
	}
	knows(false, "no list")
	testkit.Must(t, errors.Join(d.SetVoters([]uint64{1}), d.SetMembers(map[uint64]string{1: "a:1"})))
	knows(false, "alone in both")
	testkit.Must(t, d.SetMembers(map[uint64]string{1: "a:1", 4: "b:1"}))
	knows(true, "a member")
	dirtest.FlipByte(t, mem, "/data/STAMP", 30)
	dirtest.FlipByte(t, mem, "/data/VOTERS", 0)
	knows(true, "a member, and the rest is corrupt")
	dirtest.FlipByte(t, mem, "/data/MEMBERS", 0)
	knows(false, "all is corrupt")
	testkit.Must(t, d.SetVoters([]uint64{1, 2, 3}))
	knows(true, "voters, and the members are corrupt")
}

// A missing or corrupt identity file is rebuilt from the segment headers, with a new key and LostPromise. That
// happens only with Options.Recover, and only if the headers name this node.
func TestIdentityIsRebuiltFromTheLog(t *testing.T) {
	for _, c := range []struct {
		what string
		do   func(files fsys.FS) error
		opts datadir.Options
		want error
	}{
		{
			"gone", func(files fsys.FS) error { return files.Remove("/data/STAMP") },
			datadir.Options{Node: 1, Recover: true},
			nil,
		},
		{
			"corrupt", func(files fsys.FS) error { dirtest.FlipByte(t, files, "/data/STAMP", 30); return nil },
			datadir.Options{Node: 1, Recover: true},
			nil,
		},
		{"not to be recovered", func(files fsys.FS) error {
			return files.Remove("/data/STAMP")
		}, datadir.Options{Node: 1}, storage.ErrCorrupt},
		{"another node's", func(files fsys.FS) error {
			return files.Remove("/data/STAMP")
		}, datadir.Options{Node: 2, Recover: true}, storage.ErrForeign},
		{"no segment", func(files fsys.FS) error {
			return errors.Join(files.Remove("/data/STAMP"), files.RemoveAll("/data/log"))
		}, datadir.Options{Node: 1, Recover: true}, storage.ErrCorrupt},
	} {
		mem := vfs.NewCrashableMem()
		d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1, Cluster: [16]byte{9}})
		testkit.Must(t, err)
		testkit.Must(t, d.SetCluster([16]byte{9}, 4))
		l, err := d.OpenLog(dirtest.SmallLog)
		testkit.Must(t, err)
		testkit.Must(t, l.Append(wal.Append{State: wal.HardState{Term: 3, Vote: 1}}))
		s, err := d.OpenState(dirtest.SmallState)
		testkit.Must(t, err)
		_ = s.Close()
		_ = l.Close()
		key := d.Key()
		_ = d.Close()
		testkit.Must(t, c.do(mem))
		owner, ok, err := datadir.IdentityFromLog(mem, "/data")
		if want := (datadir.Identity{Cluster: [16]byte{9}, Node: 1, Timeline: 4}); err != nil ||
			ok != (c.what != "no segment") ||
			ok && owner != want {
			t.Errorf("%s: the log is %+v's: %v, %v", c.what, owner, ok, err)
		}
		opts := c.opts
		opts.Dir, opts.FS = "/data", mem
		for round := range 2 { // the second Open must give the same result
			d, err := datadir.Open(opts)
			if !errors.Is(err, c.want) {
				t.Fatalf("%s: %v", c.what, err)
			}
			if err != nil {
				break
			}
			want := datadir.Identity{Cluster: [16]byte{9}, Node: 1, Timeline: 4, HasLog: true, Loss: storage.LostPromise}
			if got := d.Identity(); got != want || d.Key() == key {
				t.Errorf("%s: %+v, key %d", c.what, got, round)
			}
			_ = d.Close()
		}
	}
}
