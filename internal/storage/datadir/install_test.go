package datadir_test

import (
	"errors"
	"fmt"
	"maps"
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

func newSource(t *testing.T) *dirtest.Source {
	t.Helper()
	src := &dirtest.Source{Values: map[string]string{}}
	d, err := datadir.Open(datadir.Options{Dir: "/source", FS: vfs.NewCrashableMem(), Node: 2, Cluster: [16]byte{9}})
	testkit.Must(t, err)
	s, err := d.OpenState(dirtest.SmallState)
	testkit.Must(t, err)
	dirtest.Fill(t, s, src.Values, "new", 1, dirtest.SourceIndex)
	src.Checkpoint, err = d.MakeCheckpoint(s, func(m *datadir.Manifest, in *kv.State) error {
		m.Term, m.Digest, m.Voters = dirtest.SourceTerm, 77, []uint64{1, 2, 3}
		if in.AppliedIndex() != dirtest.SourceIndex {
			t.Errorf("a checkpoint of entry %d, want %d", in.AppliedIndex(), dirtest.SourceIndex)
		}
		return nil
	})
	testkit.Must(t, err)
	// Later changes to the state must not affect the checkpoint.
	dirtest.Fill(t, s, maps.Clone(src.Values), "later", dirtest.SourceIndex+1, dirtest.SourceIndex+20)
	testkit.Must(t, s.Flush())
	t.Cleanup(func() { _ = s.Close(); _ = d.Close() })
	return src
}

// crashPercents says how much of the unsynced data each image of a moment keeps.
var crashPercents = []int{0, 100, 50, 50, dirtest.Killed}

// imageStride lets the fast form check one or two images of each moment, of each kind in turn.
func imageStride() int { return testkit.ByForm(3, 1) }

func skipsImage(n int, op string) bool { return n%imageStride() != 0 && op != "at the end" }

// After each file operation of fetching and installing a checkpoint, the process is killed, or the power fails
// with none, half or all of the unsynced data kept. A start finds the old or the new generation intact, term
// and vote never go back, and the fetch can be completed (faults 51, 76; [6.2]).
func TestCrashWhileInstalling(t *testing.T) {
	testkit.Slow(t)
	src := newSource(t)
	mem := vfs.NewCrashableMem()
	fs := &testdisk.WatchedFS{FS: mem}
	old := dirtest.NewTarget(t, mem)
	var images, olds, news int
	switched := false
	var mu sync.Mutex // Pebble writes from its own goroutines, which must not call t.Fatal
	crash := func(op string) {
		mu.Lock()
		defer mu.Unlock()
		for i, percent := range crashPercents {
			if images++; skipsImage(images, op) {
				continue
			}
			where := fmt.Sprintf("image %d (%s), %d %%", images, op, percent)
			clone := dirtest.CrashImage(t, mem, uint64(images), percent)
			o, err := dirtest.Start(clone)
			var isNew bool
			if err == nil {
				isNew, err = o.CheckGeneration(old, src.Values)
			}
			switch {
			case err != nil:
			case isNew:
				news++
			case switched:
				err = errors.New("back to the old generation")
			default:
				olds++
			}
			if err == nil && i == images/5%5 {
				err = continueAfterCrash(src, clone, &o, isNew, where)
			}
			o.Close()
			if err != nil && !t.Failed() {
				t.Errorf("%s: %v", where, err)
			}
		}
	}
	// Do not crash while Pebble opens. It relies on directory changes becoming durable in order, which this
	// file system does not guarantee.
	o, err := dirtest.Start(mem)
	testkit.Must(t, err)
	o.D.SetFS(fs)
	fs.After = crash
	src.FetchUnsynced(t, o.D)
	err = src.FetchAll(o.D, 20_000)
	fs.After = nil
	o.Close()
	d, openErr := datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1})
	if err = errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	fs.After = crash
	m, err := d.Install(dirtest.SmallLog)
	if err != nil || m == nil || m.Index != dirtest.SourceIndex {
		t.Fatalf("installed %v, %v", m, err)
	}
	switched = true
	crash("at the end")
	_ = d.Close()
	if o, err = dirtest.Start(mem); err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	if isNew, err := o.CheckGeneration(old, src.Values); err != nil || !isNew {
		t.Fatalf("at the end: new %v, %v", isNew, err)
	}
	if olds < 100/imageStride() || news < 20/imageStride() {
		t.Errorf("%d images were the old generation, %d the new one: too few", olds, news)
	}
	for _, name := range []string{datadir.FetchName, datadir.CheckpointName, wal.DirName, kv.DirName} {
		if _, err := mem.Stat("/data/" + name); err == nil {
			t.Errorf("%s is left", name)
		}
	}
	t.Logf("%d crash images: %d old, %d new", images, olds, news)
}

// continueAfterCrash completes the fetch and the installation, appends to the new log, and checks that the
// entry survives another power loss.
func continueAfterCrash(src *dirtest.Source, clone fsys.FS, o *dirtest.Opened, isNew bool, where string) (err error) {
	if !isNew {
		if err = src.FetchAll(o.D, 1<<20); err != nil {
			return fmt.Errorf("fetching again: %w", err)
		}
		o.Close()
		if *o, err = dirtest.Start(clone); err == nil {
			isNew, err = o.CheckGeneration(nil, src.Values)
		}
		if err != nil || !isNew {
			return fmt.Errorf("installed again: new %v, %w", isNew, err)
		}
	}
	a := wal.Append{
		State:   wal.HardState{Term: 8, Vote: 1, Commit: dirtest.SourceIndex},
		Entries: []wal.Entry{{Index: dirtest.SourceIndex + 1, Term: 8, Data: []byte(where)}},
	}
	if err := o.L.Append(a); err != nil {
		return err
	}
	again, err := dirtest.Start(testdisk.CrashFS(clone, 1, 0))
	defer func() { again.Close() }()
	if err != nil {
		return fmt.Errorf("after one more append: %w", err)
	}
	got, err := again.L.Entries(nil, dirtest.SourceIndex+1, dirtest.SourceIndex+2, 0)
	if err != nil || string(got[0].Data) != where || again.L.HardState().Term != 8 {
		return fmt.Errorf("after one more append: %w, %+v", err, again.L.HardState())
	}
	return nil
}

// Install drops a checkpoint whose last entry the log already has, because later entries may have been
// acknowledged. It also drops one that lacks a file, or is from another cluster.
func TestInstallDropsUnusableCheckpoints(t *testing.T) {
	src := newSource(t)
	prepare := func(t *testing.T) (*vfs.MemFS, dirtest.Opened) {
		mem := vfs.NewCrashableMem()
		dirtest.NewTarget(t, mem)
		o, err := dirtest.Start(mem)
		testkit.Must(t, err)
		testkit.Must(t, src.FetchAll(o.D, 1<<20))
		return mem, o
	}
	for name, c := range map[string]struct {
		spoil func(t *testing.T, mem *vfs.MemFS, o *dirtest.Opened)
		last  uint64
	}{
		"the log has it": {func(t *testing.T, _ *vfs.MemFS, o *dirtest.Opened) {
			var entries []wal.Entry
			for i := uint64(dirtest.TargetLast + 1); i <= dirtest.SourceIndex+3; i++ {
				entries = append(entries, wal.Entry{Index: i, Term: dirtest.SourceTerm, Data: []byte("e")})
			}
			if err := o.L.Append(wal.Append{
				State:   wal.HardState{Term: dirtest.SourceTerm, Vote: 1, Commit: dirtest.TargetLast},
				Entries: entries,
			}); err != nil {
				t.Fatal(err)
			}
		}, dirtest.SourceIndex + 3},
		"a file is missing": {func(t *testing.T, mem *vfs.MemFS, o *dirtest.Opened) {
			testkit.Must(t, mem.Remove(o.D.FetchedPath(&src.Checkpoint.Manifest.Files[0])))
		}, dirtest.TargetLast},
		"another cluster": {func(t *testing.T, mem *vfs.MemFS, o *dirtest.Opened) {
			m := src.Checkpoint.Manifest
			m.Cluster[3] = 1
			testkit.Must(t, fsys.ReplaceFile(mem, o.D.Path(datadir.FetchName), datadir.CompleteName, m.Encode()))
		}, dirtest.TargetLast},
	} {
		t.Run(name, func(t *testing.T) {
			mem, o := prepare(t)
			c.spoil(t, mem, &o)
			o.Close()
			o, err := dirtest.Start(mem)
			defer func() { o.Close() }()
			testkit.Must(t, err)
			if o.S.AppliedIndex() != dirtest.TargetApplied || o.L.LastIndex() != c.last || o.D.Identity().Generation != 0 {
				t.Errorf("applied %d, last %d, generation %d", o.S.AppliedIndex(), o.L.LastIndex(), o.D.Identity().Generation)
			}
			if _, err := mem.Stat(o.D.Path(datadir.FetchName)); err == nil {
				t.Error("it is kept")
			}
		})
	}
}

// If the log has another term at the checkpoint's index, its entries from there on can never be committed, and
// Install discards them.
func TestInstallDiscardsConflictingEntries(t *testing.T) {
	src := newSource(t)
	mem := vfs.NewCrashableMem()
	dirtest.NewTarget(t, mem)
	o, err := dirtest.Start(mem)
	testkit.Must(t, err)
	var entries []wal.Entry
	for i := uint64(dirtest.TargetLast + 1); i <= dirtest.SourceIndex+3; i++ {
		entries = append(entries, wal.Entry{Index: i, Term: 6, Data: []byte("e")})
	}
	want := wal.HardState{Term: 9, Vote: 2, Commit: dirtest.SourceIndex}
	if err := errors.Join(src.FetchAll(o.D, 1<<20),
		o.L.Append(wal.Append{State: wal.HardState{Term: 9, Vote: 2, Commit: 12}, Entries: entries})); err != nil {
		t.Fatal(err)
	}
	o.Close()
	o, err = dirtest.Start(mem)
	defer func() { o.Close() }()
	if err != nil || o.L.LastIndex() != dirtest.SourceIndex || o.L.HardState() != want ||
		o.S.AppliedIndex() != dirtest.SourceIndex {
		t.Errorf("last %d, %+v, applied %d, %v", o.L.LastIndex(), o.L.HardState(), o.S.AppliedIndex(), err)
	}
}

// If the generation that the identity file names is missing, the start fails and removes nothing.
func TestMissingGenerationFailsTheStart(t *testing.T) {
	mem := vfs.NewCrashableMem()
	dirtest.NewTarget(t, mem)
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
	testkit.Must(t, err)
	testkit.Must(t, d.SwitchTo(3))
	_ = d.Close()
	o, err := dirtest.Start(mem)
	o.Close()
	if !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), "gen-00000003") {
		t.Errorf("opened: %v", err)
	}
	if names, _ := mem.List("/data"); !slices.Contains(names, wal.DirName) || !slices.Contains(names, kv.DirName) {
		t.Errorf("left: %v", names)
	}
}

// If the disk is too full for the new generation, Install drops the checkpoint, and the node continues with the
// old generation (faults 51).
func TestInstallFullDisk(t *testing.T) {
	src := newSource(t)
	for _, full := range []string{"/" + wal.SegmentName(3), "/" + datadir.GenerationName(1), "/STAMP.tmp"} {
		mem := vfs.NewCrashableMem()
		old := dirtest.NewTarget(t, mem)
		o, err := dirtest.Start(mem)
		testkit.Must(t, err)
		testkit.Must(t, src.FetchAll(o.D, 1<<20))
		o.Close()
		hit := false
		o, err = dirtest.Start(testdisk.FaultFS(mem, func(name string, bytes int) testdisk.Fault {
			if strings.Contains(name, full) && bytes > 0 {
				hit = true
				return testdisk.Fault{Err: fsys.ErrNoSpace}
			}
			return testdisk.Fault{}
		}))
		if err != nil || !hit {
			t.Fatalf("%s: %v; met %v", full, err, hit)
		}
		if isNew, err := o.CheckGeneration(old, nil); isNew || err != nil {
			t.Errorf("%s: new %v, %v", full, isNew, err)
		}
		o.Close()
		for _, name := range []string{datadir.FetchName, datadir.GenerationName(1)} {
			if _, err := mem.Stat("/data/" + name); err == nil {
				t.Errorf("%s: %s is left on a full disk", full, name)
			}
		}
	}
}
