package testdisk

import (
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// WatchedFS calls After following every operation that can change the result of a crash.
type WatchedFS struct {
	fsys.FS
	After func(op string)
}

type opFile struct {
	vfs.File
	fs   *WatchedFS
	name string
}

func (fs *WatchedFS) done(op, name string, err error) error {
	if err == nil && fs.After != nil {
		fs.After(op + " " + fs.PathBase(name))
	}
	return err
}

// Create implements fsys.FS.
func (fs *WatchedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	return &opFile{f, fs, name}, fs.done("create", name, err)
}

// OpenReadWrite implements fsys.FS.
func (fs *WatchedFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	return &opFile{f, fs, name}, fs.done("open", name, err)
}

// OpenDir implements fsys.FS.
func (fs *WatchedFS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	return &opFile{f, fs, name}, err
}

// Remove implements fsys.FS.
func (fs *WatchedFS) Remove(name string) error { return fs.done("remove", name, fs.FS.Remove(name)) }

// Rename implements fsys.FS.
func (fs *WatchedFS) Rename(from, to string) error {
	return fs.done("rename", to, fs.FS.Rename(from, to))
}

// Link implements fsys.FS.
func (fs *WatchedFS) Link(from, to string) error { return fs.done("link", to, fs.FS.Link(from, to)) }

// RemoveAll removes one name after the other, as a real file system does.
func (fs *WatchedFS) RemoveAll(name string) error {
	names, err := fs.FS.List(name)
	if err == nil {
		for _, below := range names {
			if err := fs.RemoveAll(fs.PathJoin(name, below)); err != nil {
				return err
			}
		}
	}
	if _, err := fs.Stat(name); err != nil {
		return nil
	}
	return fs.Remove(name)
}

// MkdirAll implements fsys.FS.
func (fs *WatchedFS) MkdirAll(name string, mode os.FileMode) error {
	return fs.done("mkdir", name, fs.FS.MkdirAll(name, mode))
}

func (f *opFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	return n, f.fs.done("write", f.name, err)
}

func (f *opFile) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(b, at)
	return n, f.fs.done(fmt.Sprintf("write at %d of", at), f.name, err)
}

func (f *opFile) Sync() error { return f.fs.done("sync", f.name, f.File.Sync()) }

func (f *opFile) SyncData() error { return f.fs.done("syncdata", f.name, f.File.SyncData()) }
