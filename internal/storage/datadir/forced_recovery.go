package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// ForcedRecovery describes how a directory whose cluster is lost becomes the only node of a new cluster (see
// [8.7] in internal/rules.md).
type ForcedRecovery struct {
	// Cluster is the new cluster's ID. Timeline is its count of restores and forced recoveries. Transaction IDs
	// include the timeline, so a higher one keeps them from being reused.
	Cluster  [16]byte
	Timeline uint16
	// Index and Term identify the last entry that the new state applies. The new log starts after it.
	Index, Term uint64
	// Hard is the hard state of the new log. Its Commit is replaced with Index.
	Hard wal.HardState
	// Fresh starts from an empty state instead of a copy of the current one.
	Fresh bool
	// Segment is the number of the new log's first segment file. It must be above all existing ones, because
	// numbers are never reused.
	Segment uint64
}

// ForceNewCluster writes a new generation, a log with its state, in which this node is the only voter. The
// state is a copy of the current one, or empty if r.Fresh is set, and catchUp must apply the entries up to
// r.Index to it. The log starts after that entry.
//
// The current generation is not changed. As in Install, one atomic write of the identity file commits the
// switch, and also sets the cluster ID and the timeline. The next start removes the old generation.
//
// Log and state must be closed. The errors are those of catchUp, ErrDisk, and those of a full disk.
func (d *Dir) ForceNewCluster(r ForcedRecovery, log wal.LogOptions, state kv.StateOptions,
	catchUp func(s *kv.State) error,
) error {
	if err := log.SetDefaults(); err != nil {
		return err
	}
	next := &Dir{fs: d.fs, path: d.path, random: d.random, key: d.key, id: d.Identity()}
	next.id.Cluster = r.Cluster
	next.id.Timeline = r.Timeline
	next.id.HasLog = true
	next.id.Loss = 0 // clear any mark of corruption, because no peer is left to recover from
	next.id.Generation++
	base := next.currentDir()
	if err := d.removeAll(base); err != nil {
		return fmt.Errorf("removing %s, which is not in use: %w", base, err)
	}
	if err := fsys.MakeDirs(d.fs, base); err != nil {
		return fmt.Errorf("creating %s: %w", base, err)
	}
	if !r.Fresh {
		if err := kv.Copy(d.fs, d.fs.PathJoin(d.currentDir(), kv.DirName), d.fs.PathJoin(base, kv.DirName)); err != nil {
			return fmt.Errorf("copying the state: %w", err)
		}
	}
	if err := next.catchUpState(state, r.Index, catchUp); err != nil {
		return err
	}
	r.Hard.Commit = r.Index
	if err := next.createEmptyLog(base, log, wal.Anchor{Index: r.Index, Term: r.Term}, r.Segment, r.Hard); err != nil {
		return fmt.Errorf("creating the log in %s: %w", d.fs.PathJoin(base, wal.DirName), err)
	}
	if err := fsys.ReplaceFile(d.fs, base, votersName, encodeVoters([]uint64{next.id.Node})); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.setIdentity(next.id)
}

// catchUpState opens the state, lets catchUp apply the entries up to index, and flushes the result.
func (d *Dir) catchUpState(opts kv.StateOptions, index uint64, catchUp func(s *kv.State) error) error {
	s, err := d.OpenState(opts)
	if err != nil {
		return err
	}
	err = catchUp(s)
	if at := s.AppliedIndex(); err == nil && at != index {
		err = fmt.Errorf("oncemq: the state should have applied entry %d, but is at entry %d", index, at)
	}
	if err == nil {
		err = s.Flush()
	}
	return errors.Join(err, s.Close())
}

// adoptVoters completes a forced recovery at the next start, and does nothing otherwise. ForceNewCluster puts
// the new VOTERS file inside the new generation, so that it takes effect with the switch. adoptVoters moves it
// to the top of the directory, and removes the addresses of the old cluster's members. Until then, Voters
// prefers the generation's file, so a crash at any point is harmless.
func (d *Dir) adoptVoters() error {
	path := d.fs.PathJoin(d.currentDir(), votersName)
	if d.currentDir() == d.path {
		return nil
	}
	b, err := fsys.ReadFile(d.fs, path, 64<<10)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return storage.ReadError(path, err)
	}
	if _, ok := decodeVoters(b); !ok {
		return fmt.Errorf("%w: %s is not a list of nodes with the right checksum", storage.ErrCorrupt, path)
	}
	if err := d.fs.Remove(d.Path(membersName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing %s: %w", d.Path(membersName), err)
	}
	if err := fsys.ReplaceFile(d.fs, d.path, votersName, b); err != nil {
		return err
	}
	if err := d.fs.Remove(path); err != nil {
		return fmt.Errorf("removing %s: %w", path, err)
	}
	return fsys.SyncDir(d.fs, d.currentDir())
}
