package kv

import (
	"errors"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// RemoveLeftovers removes the tables that an interrupted flush or compaction left in the state in the directory
// parent. It writes nothing. [Open] removes them too, but only after it has written a new manifest, which a
// full disk prevents. The state must be closed.
func RemoveLeftovers(fs fsys.FS, parent string, group uint16) error {
	path := fs.PathJoin(parent, DirName)
	names, err := fs.List(path)
	if err != nil {
		return err
	}
	if err := verifyCurrentManifest(fs, path); err != nil {
		return err
	}
	view, err := View(fsys.ReadOnly(fs), path, group)
	if err != nil {
		return err
	}
	used, err := usedTables(view.db)
	if err = errors.Join(err, view.Close()); err != nil {
		return err
	}
	for _, name := range names {
		if _, found := slices.BinarySearch(used, name); !found && strings.HasSuffix(name, ".sst") {
			err = errors.Join(err, fs.Remove(fs.PathJoin(path, name)))
		}
	}
	return err
}
