package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Checkpoint flushes the state and copies it to the new directory path, with hard links if the file system has
// them. It returns the copy's applied index. After an error other than ErrDisk, such as a full disk, the state
// is still usable and path does not exist.
func (s *State) Checkpoint(path string) (applied uint64, err error) {
	s.values.pinned.RLock()
	defer s.values.pinned.RUnlock()
	if err := s.Flush(); err != nil {
		return 0, err
	}
	if err := s.copyTables(path); err != nil {
		return 0, fmt.Errorf("copying the state in %s to %s: %w", s.path, path, err)
	}
	view, err := View(s.fs, path, s.group)
	if err == nil {
		applied = view.AppliedIndex()
		err = errors.Join(s.linkValueFiles(view), view.Close())
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("inspecting the copy of the state: %w", err), s.fs.RemoveAll(path))
	}
	return applied, nil
}

// linkValueFiles links the value files that a checkpoint refers to into its directory.
func (s *State) linkValueFiles(checkpoint *State) error {
	names, err := checkpoint.ValueFiles()
	if err != nil || len(names) == 0 {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		source := s.fs.PathJoin(s.path, name)
		if err := vfs.LinkOrCopy(s.fs, source, s.fs.PathJoin(checkpoint.path, name)); errors.Is(err, fs.ErrNotExist) {
			return valueError(source, 0, err)
		} else if err != nil {
			return err
		}
	}
	return fsys.SyncDir(s.fs, checkpoint.path)
}

// Copy durably copies a closed state. It hard-links tables and value files, and copies the other files.
func Copy(files fsys.FS, from, to string) error {
	if err := fsys.MakeDirs(files, to); err != nil {
		return err
	}
	names, err := files.List(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, name := range names {
		source, target := files.PathJoin(from, name), files.PathJoin(to, name)
		switch {
		case name == "LOCK":
		case strings.HasSuffix(name, ".sst"), IsValueFile(name):
			err = vfs.LinkOrCopy(files, source, target)
		default:
			err = fsys.CopyFile(files, source, target)
		}
		if err != nil {
			return err
		}
	}
	return fsys.SyncDir(files, to)
}
