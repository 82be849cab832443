package sim

import (
	"errors"
	"path"
	"strings"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// The directories of a real disk's log and state.
const realLogDir, realStateDir = "/data/log", "/data/state"

// linkedFS is the file system of a real disk's state. Pebble's files are in FS. Value files are hard links to the log's
// segments, so they are in the log's file system, and a power loss treats them like the log.
type linkedFS struct {
	fsys.FS
	log    fsys.FS
	linked atomic.Bool // a link was made since the directory was last opened
}

// of returns the file system that holds a file.
func (f *linkedFS) of(name string) fsys.FS {
	if kv.IsValueFile(path.Base(name)) || strings.HasPrefix(name, realLogDir) {
		return f.log
	}
	return f.FS
}

// Link implements fsys.FS.
func (f *linkedFS) Link(from, to string) error {
	err := f.of(to).Link(from, to)
	f.linked.Store(err == nil || f.linked.Load())
	return err
}

// Create implements fsys.FS.
func (f *linkedFS) Create(name string, category fsys.DiskWriteCategory) (fsys.File, error) {
	if kv.IsValueFile(path.Base(name)) {
		f.linked.Store(true)
	}
	return f.of(name).Create(name, category)
}

// Open implements fsys.FS.
func (f *linkedFS) Open(name string, options ...fsys.OpenOption) (fsys.File, error) {
	return f.of(name).Open(name, options...)
}

// Stat implements fsys.FS.
func (f *linkedFS) Stat(name string) (fsys.FileInfo, error) { return f.of(name).Stat(name) }

// Remove implements fsys.FS.
func (f *linkedFS) Remove(name string) error { return f.of(name).Remove(name) }

// List implements fsys.FS.
func (f *linkedFS) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	values, valuesErr := f.log.List(realStateDir)
	if dir != realStateDir {
		return names, err
	}
	return append(names, values...), errors.Join(err, valuesErr)
}

// OpenDir implements fsys.FS. After a link it opens the directory of the value files, which the state then syncs.
// Pebble opens its directory only when it starts.
func (f *linkedFS) OpenDir(name string) (fsys.File, error) {
	if name == realStateDir && f.linked.Swap(false) {
		return f.log.OpenDir(name)
	}
	return f.FS.OpenDir(name)
}
