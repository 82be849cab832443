package sim

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// splitFS shows a real disk's two file systems as one. Pebble's files are in pebble, and all others in disk. That
// includes the value files, which are hard links to the log's segments. A directory exists if disk has it.
type splitFS struct {
	fsys.FS // disk, with the faults of writes and syncs
	disk    *testdisk.CrashDisk
	pebble  fsys.FS     // its files take no space, because Pebble deletes them at unpredictable times
	linked  atomic.Bool // a value file was created since a directory of a state was last opened
}

// isPebbleFile reports whether Pebble owns the file with this name.
func isPebbleFile(name string) bool {
	name = path.Base(name)
	return name == "LOCK" || slices.Contains([]string{".sst", ".log", ".dbtmp"}, path.Ext(name)) ||
		strings.HasPrefix(name, "MANIFEST-") || strings.HasPrefix(name, "OPTIONS-") || strings.HasPrefix(name, "marker.")
}

// of returns the file system that holds a file.
func (f *splitFS) of(name string) fsys.FS {
	switch {
	case isPebbleFile(name):
		return f.pebble
	case kv.IsValueFile(path.Base(name)):
		return f.disk
	}
	return f.FS
}

// creating is like of, for a call that may create the file.
func (f *splitFS) creating(name string) fsys.FS {
	if kv.IsValueFile(path.Base(name)) {
		f.linked.Store(true)
	}
	return f.of(name)
}

// Link implements fsys.FS.
func (f *splitFS) Link(from, to string) error { return f.creating(to).Link(from, to) }

// Create implements fsys.FS.
func (f *splitFS) Create(name string, category fsys.DiskWriteCategory) (fsys.File, error) {
	return f.creating(name).Create(name, category)
}

// OpenReadWrite implements fsys.FS.
func (f *splitFS) OpenReadWrite(name string, c fsys.DiskWriteCategory, o ...fsys.OpenOption) (fsys.File, error) {
	return f.creating(name).OpenReadWrite(name, c, o...)
}

// Open implements fsys.FS.
func (f *splitFS) Open(name string, options ...fsys.OpenOption) (fsys.File, error) {
	return f.of(name).Open(name, options...)
}

// Stat implements fsys.FS.
func (f *splitFS) Stat(name string) (fsys.FileInfo, error) { return f.of(name).Stat(name) }

// Remove implements fsys.FS.
func (f *splitFS) Remove(name string) error { return f.of(name).Remove(name) }

// Lock implements fsys.FS.
func (f *splitFS) Lock(name string) (io.Closer, error) { return f.pebble.Lock(name) }

// ReuseForWrite implements fsys.FS.
func (f *splitFS) ReuseForWrite(from, to string, category fsys.DiskWriteCategory) (fsys.File, error) {
	return f.of(to).ReuseForWrite(from, to, category)
}

// Rename implements fsys.FS.
func (f *splitFS) Rename(from, to string) error { return f.of(to).Rename(from, to) }

// RemoveAll implements fsys.FS.
func (f *splitFS) RemoveAll(name string) error {
	if err := f.disk.RemoveAll(name); err != nil {
		return err
	}
	return f.pebble.RemoveAll(name)
}

// MkdirAll implements fsys.FS.
func (f *splitFS) MkdirAll(name string, mode fs.FileMode) error {
	for dir := name; ; dir = path.Dir(dir) {
		if _, err := f.disk.Stat(dir); err == nil {
			break
		}
		if err := f.pebble.RemoveAll(dir); err != nil { // Pebble's files may have outlived a lost directory
			return err
		}
	}
	if err := f.disk.MkdirAll(name, mode); err != nil {
		return err
	}
	return fsys.MakeDirs(f.pebble, name)
}

// List implements fsys.FS.
func (f *splitFS) List(dir string) ([]string, error) {
	if _, err := f.disk.Stat(dir); err != nil {
		return nil, err
	}
	names, err := f.pebble.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !isPebbleFile(name) })
	others, err := f.disk.List(dir)
	return slices.Sorted(slices.Values(append(names, others...))), err
}

// OpenDir implements fsys.FS. Pebble opens the directory of a state only when it starts, and cannot handle a fault. So
// a sync of that directory reaches disk only if it was opened after the creation of a value file.
func (f *splitFS) OpenDir(name string) (fsys.File, error) {
	if path.Base(name) == kv.DirName && !f.linked.Swap(false) {
		return f.pebble.OpenDir(name)
	}
	dir, err := f.disk.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return splitDir{dir, f.pebble, name}, nil
}

// splitDir is an open directory of a splitFS.
type splitDir struct {
	fsys.File
	pebble fsys.FS
	name   string
}

// Sync syncs the directory in both file systems.
func (d splitDir) Sync() error {
	if err := d.File.Sync(); err != nil {
		return err
	}
	if err := fsys.SyncDir(d.pebble, d.name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
