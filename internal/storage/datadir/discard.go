package datadir

import (
	"errors"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// asideName is the directory that SetAside fills. It gets a number once it is complete.
const asideName = "discarded"

// SetAside moves a node's identity, log and state, and the entries named in also, into a new directory discarded-N
// inside dir. It leaves all other files alone, and returns ErrLocked if the node is running. It is not atomic, so the
// caller must repeat it after a crash. A nil files means the operating system's file system.
func SetAside(files fsys.FS, dir string, also ...string) (err error) {
	locked, err := BeginJoin(files, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, locked.Close()) }()
	d := locked.dir
	aside := d.Path(asideName)
	names, err := d.fs.List(dir)
	if err = errors.Join(err, fsys.MakeDirs(d.fs, aside)); err != nil {
		return err
	}
	moved := append([]string{
		identityName, corruptIdentityName, wal.DirName, kv.DirName, checkpointName, confirmedName, fetchName,
		levelName, causeName, membersName, recoveriesName, skipName, successorName, votersName, DivergedDir,
	}, also...)
	for _, name := range names {
		if _, generation := parseGenerationName(name); generation || slices.Contains(moved, name) {
			err = errors.Join(err, d.fs.Rename(d.Path(name), d.fs.PathJoin(aside, name)))
		}
	}
	if err != nil {
		return err
	}
	return d.numberAside(aside)
}

// numberAside durably renames a complete directory to the first free discarded-N.
func (d *Dir) numberAside(aside string) error {
	names, err := d.fs.List(d.path)
	if err = errors.Join(err, fsys.SyncDir(d.fs, aside)); err != nil {
		return err
	}
	for n := 1; ; n++ {
		if name := fmt.Sprintf("%s-%d", asideName, n); !slices.Contains(names, name) {
			return errors.Join(d.fs.Rename(aside, d.Path(name)), fsys.SyncDir(d.fs, d.path))
		}
	}
}

// checkOwner returns ErrForeign if the path now leads to another node's data, as it does after a volume was mounted
// over it. An unreadable identity file passes, because a repair must be able to replace it.
func (d *Dir) checkOwner() error {
	if _, key, err := readIdentityFile(d.fs, d.Path(identityName)); err == nil && key != d.key {
		return fmt.Errorf("%w: %s has other data than this node has opened; start the node again",
			storage.ErrForeign, d.path)
	}
	return nil
}

// removeAll deletes a path inside the directory, unless checkOwner fails.
func (d *Dir) removeAll(path string) error {
	if err := d.checkOwner(); err != nil {
		return err
	}
	return d.fs.RemoveAll(path)
}
