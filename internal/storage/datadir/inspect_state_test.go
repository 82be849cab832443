package datadir_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// inspectAll inspects a whole directory, and reads all keys of its state.
func inspectAll(t *testing.T, fs fsys.FS) *datadir.Inspection {
	t.Helper()
	x, err := datadir.Inspect(datadir.InspectOptions{Dir: "/data", FS: fs, State: func(s *kv.State) error {
		return s.IterateRange([]byte{0}, []byte{1}, func(_, v []byte) bool { return len(v) > 0 })
	}})
	testkit.Must(t, err)
	t.Cleanup(func() { x.Close() })
	return x
}

// snapshotOf returns the contents of every file below dir, by path.
func snapshotOf(t *testing.T, fs fsys.FS, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	names, err := fs.List(dir)
	testkit.Must(t, err)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err == nil && info.IsDir() {
			for k, v := range snapshotOf(t, fs, path) {
				all[k] = v
			}
			continue
		}
		b, err := fsys.ReadFile(fs, path, 1<<30)
		testkit.Must(t, err)
		all[path] = string(b)
	}
	return all
}

// Inspect reports no corruption in a directory with a fetched but uninstalled checkpoint, and changes nothing.
func TestInspectDirectory(t *testing.T) {
	mem := vfs.NewCrashableMem()
	dirtest.NewTarget(t, mem)
	src := newSource(t)
	d, l, err := dirtest.OpenBare(mem, dirtest.SmallLog)
	testkit.Must(t, err)
	testkit.Must(t, errors.Join(d.SetVoters([]uint64{1, 2, 3}), src.FetchAll(d, 1<<20), l.Close(), d.Close()))
	before := snapshotOf(t, mem, "/data")
	x := inspectAll(t, mem)
	if len(x.Corruption) > 0 || x.State.Applied != dirtest.TargetApplied || !x.State.Opened || x.State.Tables == 0 ||
		dirtest.Pieces(x.Log) != fmt.Sprintf("1-%d", dirtest.TargetLast) {
		t.Errorf("an intact directory: %+v, log %s, state %+v", x.Corruption, dirtest.Pieces(x.Log), x.State)
	}
	if len(x.Notes) != 1 || !strings.Contains(x.Notes[0],
		"a complete checkpoint of entry 50") || !slices.Equal(x.Voters, []uint64{1, 2, 3}) {
		t.Errorf("notes %q, voters %v", x.Notes, x.Voters)
	}
	if after := snapshotOf(t, mem, "/data"); len(after) != len(before) {
		t.Errorf("%d files became %d", len(before), len(after))
	} else {
		for name, text := range before {
			if after[name] != text {
				t.Errorf("%s was changed", name)
			}
		}
	}
	if _, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1}); err == nil {
		t.Error("a node can start while its directory is looked into")
	}
	x.Close()
	o, err := dirtest.Start(mem)
	testkit.Must(t, err)
	o.Close()
	if x := inspectAll(t, mem); len(x.Corruption) > 0 || x.Generation != 1 || x.State.Applied != dirtest.SourceIndex ||
		len(x.Notes) != 0 {
		t.Errorf("after the installation: %+v, generation %d, state %+v, %q", x.Corruption, x.Generation, x.State, x.Notes)
	}
}

// Inspect finds a flipped bit in any file, unless the bit is in data that is never read.
func TestInspectFindsFlips(t *testing.T) {
	mem := vfs.NewCrashableMem()
	dirtest.NewTarget(t, mem)
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
	testkit.Must(t, err)
	testkit.Must(t, errors.Join(d.SetVoters([]uint64{1, 2, 3}), d.Close()))
	rng := rand.New(rand.NewPCG(1, 1))
	found, tried := map[string]int{}, map[string]int{}
	for _, path := range slices.Sorted(maps.Keys(snapshotOf(t, mem, "/data"))) {
		base := mem.PathBase(path)
		kind := strings.TrimLeft(base, "0123456789abcdef")
		if i := strings.IndexByte(base, '-'); i > 0 {
			kind = base[:i]
		}
		times := testkit.ByForm(8, 40)
		if kind == ".sst" {
			times = testkit.ByForm(1, 5) // Pebble spends a long time searching for the flipped bit
		}
		for range times {
			fs := testdisk.CrashFS(mem, 1, 100)
			if _, err := testdisk.FlipBit(fs, path, rng); err != nil {
				t.Fatal(err)
			}
			tried[kind]++
			if x := inspectAll(t, fs); len(x.Corruption) > 0 {
				found[kind]++
				x.Close()
			}
		}
	}
	t.Logf("found %v of %v", found, tried)
	for _, kind := range []string{"STAMP", "VOTERS", ".sst"} {
		if found[kind] != tried[kind] || tried[kind] == 0 {
			t.Errorf("%s: %d of %d changed bits were found", kind, found[kind], tried[kind])
		}
	}
	if found["MANIFEST"] < tried["MANIFEST"]/4 { // Pebble treats a corrupt last record as torn
		t.Errorf("%d of %d changed bits of manifests were found", found["MANIFEST"], tried["MANIFEST"])
	}
}

// Inspect names the part of the directory that is missing.
func TestInspectNamesTheMissingPart(t *testing.T) {
	for _, tc := range []struct {
		name, gone string
		part       storage.Part
		want       string
	}{
		{"identity", "STAMP", storage.PartIdentity, "no /data/STAMP"},
		{"segments", "log/0", storage.PartLog, "all segments of the log are gone"},
		{"log", "log", storage.PartLog, "the log can't be listed"},
		{"manifest", "state/MANIFEST-", storage.PartState, "could not open manifest"},
		{"table", "state/0", storage.PartState, "000004"},
		{"state", "state", storage.PartBounds, "begins at"},
	} {
		mem := vfs.NewCrashableMem()
		dirtest.NewTarget(t, mem)
		d, l, err := dirtest.OpenBare(mem, dirtest.SmallLog)
		testkit.Must(t, err)
		err = d.SetVoters([]uint64{1, 2, 3})
		if tc.part == storage.PartBounds { // so that the state cannot be rebuilt from the log
			err = errors.Join(err, l.Cut(dirtest.TargetLast))
		}
		testkit.Must(t, errors.Join(err, l.Close(), d.Close()))
		dir, prefix := "/data", tc.gone
		if i := strings.IndexByte(tc.gone, '/'); i > 0 {
			dir, prefix = "/data/"+tc.gone[:i], tc.gone[i+1:]
		}
		names, err := mem.List(dir)
		testkit.Must(t, err)
		for _, name := range names {
			if strings.HasPrefix(name, prefix) {
				testkit.Must(t, mem.RemoveAll(mem.PathJoin(dir, name)))
			}
		}
		x := inspectAll(t, mem)
		if len(x.Corruption) == 0 || x.Corruption[0].Part != tc.part || !strings.Contains(x.Corruption[0].What, tc.want) {
			t.Errorf("%s: %+v", tc.name, x.Corruption)
		}
	}
	if _, err := datadir.Inspect(datadir.InspectOptions{Dir: "/data", FS: vfs.NewMem()}); !errors.Is(err,
		datadir.ErrNotDataDir) {
		t.Errorf("no directory: %v", err)
	}
}
