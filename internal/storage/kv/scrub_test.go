package kv_test

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Scrub finds a flipped bit in any table or manifest, and ignores a table that is compacted away meanwhile.
func TestScrubState(t *testing.T) {
	testkit.Slow(t)
	mem := vfs.NewCrashableMem()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
	testkit.Must(t, err)
	s, err := d.OpenState(dirtest.SmallState)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = s.Close(); _ = d.Close() })
	dirtest.Fill(t, s, map[string]string{}, "x", 1, 100)
	testkit.Must(t, s.Flush())
	tables, err := kv.UsedTables(s.DB())
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	if err := s.Scrub(dirtest.Unpaced); err != nil {
		t.Fatalf("an intact state: %v", err)
	}
	found := func(what, path string, at int64) {
		t.Helper()
		dirtest.FlipByte(t, mem, path, at)
		if err := s.Scrub(dirtest.Unpaced); storage.LossOf(err) != storage.LostState || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v", what, err)
		}
		dirtest.FlipByte(t, mem, path, at)
	}
	for _, name := range tables {
		path := mem.PathJoin(s.Path(), name)
		info, err := mem.Stat(path)
		testkit.Must(t, err)
		// Pebble spends a long time searching a block for the flipped bit.
		middle, footer := info.Size()/2, info.Size()-3
		for _, at := range testkit.ByForm([]int64{middle, footer}, []int64{3, middle, footer}) {
			found("a table", path, at)
		}
	}
	names, err := mem.List(s.Path())
	testkit.Must(t, err)
	for _, name := range names {
		if strings.HasPrefix(name, "MANIFEST-") {
			found("a list of tables", mem.PathJoin(s.Path(), name), 30)
		}
	}
	if err := s.Scrub(func(int) error { return s.Compact() }); err != nil {
		t.Errorf("compacted meanwhile: %v", err)
	}
}

// A truncated manifest is accepted, but a changed byte before its last record is not.
func TestVerifyManifest(t *testing.T) {
	mem := vfs.NewCrashableMem()
	dirtest.NewTarget(t, mem)
	names, _ := mem.List("/data/state")
	i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "MANIFEST-") })
	path := "/data/state/" + names[i]
	f, err := mem.Open(path)
	testkit.Must(t, err)
	whole, err := io.ReadAll(f)
	testkit.Must(t, err)
	verify := func(b []byte) error {
		f, err := mem.Create("/data/state/m", vfs.WriteCategoryUnspecified)
		testkit.Must(t, err)
		if _, err := f.Write(bytes.Clone(b)); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		_, err = kv.VerifyManifest(mem, "/data/state/m")
		return err
	}
	for n := range len(whole) + 1 {
		if err := verify(whole[:n]); err != nil {
			t.Fatalf("cut to %d of %d bytes: %v", n, len(whole), err)
		}
	}
	for at := range 40 {
		b := bytes.Clone(whole)
		b[at] ^= 1
		if verify(b) == nil && at < 30 { // the last record starts after byte 30
			t.Errorf("byte %d of %d was changed, and nothing found", at, len(whole))
		}
	}
}
