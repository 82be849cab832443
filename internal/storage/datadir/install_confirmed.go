package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// installConfirmed is Install for a corrupt directory. It installs the fetched checkpoint only if that is
// complete and confirmed by a leader, which makes up for any kind of loss. Otherwise it returns nil, and the
// directory keeps its loss flags and all of its own files.
func (d *Dir) installConfirmed(opts wal.LogOptions) (*Manifest, error) {
	m, err := d.CompleteFetch()
	if err != nil || m == nil {
		return nil, err
	}
	c, confirmed, ok := d.Confirmation()
	switch {
	case ok && confirmed.ID == m.ID:
	case d.Loss()&storage.LostPromise == 0:
		return nil, nil // keep the unconfirmed checkpoint for package repair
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
	if err := d.fs.RemoveAll(d.Path(RepairDir)); err != nil {
		return fmt.Errorf("removing %s: %w", d.Path(RepairDir), err)
	}
	return nil
}

// restoreVoters rewrites a missing or corrupt VOTERS file from the manifest.
func (d *Dir) restoreVoters(m *Manifest) error {
	voters, err := d.Voters()
	if voters != nil || err != nil && !errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	return d.SetVoters(m.Voters)
}
