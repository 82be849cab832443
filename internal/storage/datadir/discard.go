package datadir

import (
	"errors"
	"slices"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Discard deletes a node's identity, log and state from dir, and leaves all other files alone. It returns ErrLocked
// if the node is running. It is not atomic, so the caller must repeat it after a crash. A nil files means the operating
// system's file system.
func Discard(files fsys.FS, dir string) error {
	locked, err := BeginJoin(files, dir)
	if err != nil {
		return err
	}
	d := locked.dir
	names, err := d.fs.List(dir)
	for _, name := range names {
		if _, generation := parseGenerationName(name); generation || slices.Contains([]string{
			identityName, corruptIdentityName, wal.DirName, kv.DirName, checkpointName, confirmedName, fetchName,
			levelName, causeName, membersName, recoveriesName, skipName, successorName, votersName,
		}, name) {
			err = errors.Join(err, d.fs.RemoveAll(d.Path(name)))
		}
	}
	return errors.Join(err, locked.Close())
}
