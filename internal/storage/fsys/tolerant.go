package fsys

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A call that lacks a file descriptor or kernel memory is repeated after shortagePause, shortageTries times at most.
const (
	shortagePause = 20 * time.Millisecond
	shortageTries = 50
)

// Tolerant returns a view of files without the errors that the manual pages describe as harmless.
// docs/internals/storage.md lists them. A failed write or sync is never repeated, unless it was only
// interrupted.
func Tolerant(files FS) FS { return &tolerantFS{files} }

type tolerantFS struct{ FS }

// Uninterrupted repeats call while it fails with EINTR. Package os does so itself, but package unix does not.
func Uninterrupted(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// withRetries repeats a call that changes nothing if it fails: at once after EINTR, and for about a second
// while descriptors or kernel memory are short.
func withRetries[T any](call func() (T, error)) (result T, err error) {
	for tries := 1; ; tries++ {
		err = Uninterrupted(func() (err error) { result, err = call(); return err })
		if short := IsOutOfFiles(err) || errors.Is(err, syscall.ENOMEM); !short || tries == shortageTries {
			return result, err
		}
		time.Sleep(shortagePause)
	}
}

func openWithRetries(open func() (File, error)) (File, error) {
	f, err := withRetries(open)
	if err != nil {
		return nil, err
	}
	return tolerantFile{f}, nil
}

// Create implements FS.
func (t *tolerantFS) Create(name string, c DiskWriteCategory) (File, error) {
	return openWithRetries(func() (File, error) { return t.FS.Create(name, c) })
}

// Open implements FS.
func (t *tolerantFS) Open(name string, opts ...OpenOption) (File, error) {
	return openWithRetries(func() (File, error) { return t.FS.Open(name, opts...) })
}

// OpenReadWrite implements FS.
func (t *tolerantFS) OpenReadWrite(name string, c DiskWriteCategory, opts ...OpenOption) (File, error) {
	return openWithRetries(func() (File, error) { return t.FS.OpenReadWrite(name, c, opts...) })
}

// OpenDir implements FS.
func (t *tolerantFS) OpenDir(name string) (File, error) {
	dir, err := openWithRetries(func() (File, error) { return t.FS.OpenDir(name) })
	if err != nil {
		return nil, err
	}
	return tolerantDir{dir}, nil
}

// List implements FS.
func (t *tolerantFS) List(dir string) ([]string, error) {
	return withRetries(func() ([]string, error) { return t.FS.List(dir) })
}

// Lock implements FS.
func (t *tolerantFS) Lock(name string) (io.Closer, error) {
	return withRetries(func() (io.Closer, error) { return t.FS.Lock(name) })
}

// GetDiskUsage implements FS.
func (t *tolerantFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	return withRetries(func() (vfs.DiskUsage, error) { return t.FS.GetDiskUsage(path) })
}

// Link implements FS. A file system without hard links answers EPERM, and a security module that forbids them EACCES.
// Pebble copies the file after any error but these, so they become errors.ErrUnsupported.
func (t *tolerantFS) Link(from, to string) error {
	err := t.FS.Link(from, to)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: %s", errors.ErrUnsupported, err.Error())
	}
	return err
}

type tolerantFile struct{ File }

// Preallocate implements File. The error is errors.ErrUnsupported if the file system cannot reserve space.
func (f tolerantFile) Preallocate(offset, length int64) error {
	err := Uninterrupted(func() error { return f.File.Preallocate(offset, length) })
	if IsUnsupported(err) {
		return fmt.Errorf("%w: fallocate: %w", errors.ErrUnsupported, err)
	}
	return err
}

// SyncData implements File.
func (f tolerantFile) SyncData() error { return Uninterrupted(f.File.SyncData) }

// SyncTo implements File. It only spreads the work of a later sync, so a system may refuse it.
func (f tolerantFile) SyncTo(length int64) (fullSync bool, err error) {
	err = Uninterrupted(func() (err error) { fullSync, err = f.File.SyncTo(length); return err })
	if IsUnsupported(err) {
		return false, nil
	}
	return fullSync, err
}

// Close implements File. After EINTR, Linux has released the descriptor, so the call must not be repeated.
func (f tolerantFile) Close() error {
	if err := f.File.Close(); !errors.Is(err, syscall.EINTR) {
		return err
	}
	return nil
}

type tolerantDir struct{ File }

// Sync implements File. If the file system cannot sync a single directory, all of it is synced.
func (d tolerantDir) Sync() error {
	err := d.File.Sync()
	if (errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)) && d.Fd() != vfs.InvalidFd {
		return syncFileSystem(d.Fd())
	}
	return err
}

// IsUnsupported reports whether err means that the file system or a sandbox does not offer an optional call,
// such as fallocate.
func IsUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EPERM)
}
