package fsys

import (
	"io"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// readOnly guarantees that inspecting a directory cannot change it, whatever the libraries involved do.
type readOnly struct{ FS }

// ReadOnly returns a view of fs that refuses every change and grants every lock without taking it.
func ReadOnly(fs FS) FS { return readOnly{fs} }

var errReadOnly = error(syscall.EROFS)

// Create implements FS.
func (readOnly) Create(string, vfs.DiskWriteCategory) (vfs.File, error) { return nil, errReadOnly }

// Link implements FS.
func (readOnly) Link(_, _ string) error { return errReadOnly }

// OpenReadWrite implements FS.
func (readOnly) OpenReadWrite(string, vfs.DiskWriteCategory, ...vfs.OpenOption) (vfs.File, error) {
	return nil, errReadOnly
}

// Remove implements FS.
func (readOnly) Remove(string) error { return errReadOnly }

// RemoveAll implements FS.
func (readOnly) RemoveAll(string) error { return errReadOnly }

// Rename implements FS.
func (readOnly) Rename(_, _ string) error { return errReadOnly }

// ReuseForWrite implements FS.
func (readOnly) ReuseForWrite(_, _ string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, errReadOnly
}

// MkdirAll implements FS.
func (fs readOnly) MkdirAll(path string, _ os.FileMode) error {
	if _, err := fs.Stat(path); err != nil {
		return errReadOnly
	}
	return nil
}

// Lock implements FS.
func (readOnly) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }
