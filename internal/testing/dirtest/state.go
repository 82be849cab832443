package dirtest

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// OpenState opens the directory /data and its state until the test ends.
func OpenState(t testing.TB, fs fsys.FS, opts kv.StateOptions) (*datadir.Dir, *kv.State) {
	t.Helper()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1})
	if err != nil {
		t.Fatal(err)
	}
	s, err := d.OpenState(opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(s.Close(), d.Close()); err != nil {
			t.Error(err)
		}
	})
	return d, s
}

// FlipByte flips one bit of the byte at offset at, and syncs the file.
func FlipByte(t *testing.T, files fsys.FS, path string, at int64) {
	t.Helper()
	f, err := files.OpenReadWrite(path, fsys.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 8
	if _, err := f.WriteAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
}
