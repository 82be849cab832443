package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// installConfirmed is Install for a directory that is marked as corrupt. It installs the fetched checkpoint, a
// copy of another node's state, only if that is complete and a leader has confirmed it (see [Confirmation]).
// Such a checkpoint makes up for any kind of loss. Otherwise installConfirmed returns nil, and the directory
// keeps its mark and all of its own files.
//
// An unconfirmed checkpoint is deleted if the node may have lost its vote or acknowledged entries
// (LostPromise), because only a confirmed one can replace those.
func (d *Dir) installConfirmed(opts wal.LogOptions) (*Manifest, error) {
	m, err := d.CompleteFetch()
	if err != nil || m == nil {
		return nil, err
	}
	c, confirmed, ok := d.Confirmation()
	switch {
	case ok && confirmed.ID == m.ID:
	case d.Loss()&storage.LostPromise == 0:
		return nil, nil // package repair can still use the unconfirmed checkpoint
	default:
		return nil, d.DropFetch()
	}
	seq, err := d.nextUnusedSegment()
	if err != nil {
		return nil, err
	}
	if err := d.restoreVoters(m); err != nil {
		return nil, err
	}
	if m, err = d.install(m, wal.HardState{Term: c.Term, Vote: c.Leader, Commit: m.Index}, seq, opts); err == nil {
		err = d.removeCorruptionFiles()
	}
	return m, err
}

// removeCorruptionFiles removes the diagnostic files and the fetched entries that a finished recovery leaves.
func (d *Dir) removeCorruptionFiles() error {
	for _, name := range []string{causeName, corruptIdentityName} {
		if err := d.fs.Remove(d.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("removing %s: %w", d.Path(name), err)
		}
	}
	if err := d.removeAll(d.Path(RepairDir)); err != nil {
		return fmt.Errorf("removing %s: %w", d.Path(RepairDir), err)
	}
	return nil
}

// restoreVoters rewrites a missing or corrupt VOTERS file from the manifest.
func (d *Dir) restoreVoters(m *Manifest) error {
	voters, err := d.Voters()
	if voters != nil || (err != nil && !errors.Is(err, storage.ErrCorrupt)) {
		return err
	}
	return d.SetVoters(m.Voters)
}
