package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// The files that hold disk space in reserve, so that other programs cannot take it.
const (
	// ReserveFile is released when the disk is full, for the writes that free space.
	ReserveFile = "RESERVE"
	// StartReserveFile is released only while a node starts on a full disk, because opening the state writes files.
	StartReserveFile = "RESERVE.start"
	// CheckpointReserveFile is released only for a checkpoint that the node fetches.
	CheckpointReserveFile = "RESERVE.checkpoint"
)

// Reserve is a file that holds disk space until it is needed. It is not safe for concurrent use.
type Reserve struct {
	dir  *Dir
	path string
	held bool
}

// Reserve returns the reserve whose file has the given name. A file that an earlier process left counts as
// held.
func (d *Dir) Reserve(name string) *Reserve {
	_, err := d.fs.Stat(d.Path(name))
	return &Reserve{dir: d, path: d.Path(name), held: err == nil}
}

// Held reports whether the file exists.
func (r *Reserve) Held() bool { return r.held }

// Hold creates or enlarges the file, so that it reserves the given number of bytes. If the disk is too full or
// the file system cannot reserve space, Hold removes the file, including what it held before, and returns the
// reason.
func (r *Reserve) Hold(bytes int64) error {
	f, err := r.dir.fs.OpenReadWrite(r.path, fsys.WriteCategoryUnspecified)
	if err == nil {
		err = f.Preallocate(0, bytes)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return errors.Join(fmt.Errorf("setting %d bytes aside in %s: %w", bytes, r.path, err), r.Release())
	}
	r.held = true
	return nil
}

// SyncName makes sure that the file still exists after a power loss, although it may then hold no space.
func (r *Reserve) SyncName() error { return fsys.SyncDir(r.dir.fs, r.dir.path) }

// Release removes the file.
func (r *Reserve) Release() error {
	if err := r.dir.fs.Remove(r.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing %s: %w", r.path, err)
	}
	r.held = false
	return nil
}

// RemoveLeftovers frees space by removing files that the closed state no longer needs. See
// [kv.RemoveLeftovers].
func (d *Dir) RemoveLeftovers(group uint16) error {
	return kv.RemoveLeftovers(d.fs, d.currentDir(), group)
}
