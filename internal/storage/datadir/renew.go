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

// Renewal is what a directory becomes whose cluster is lost: that of the only node of another cluster (C1, [8.7]).
type Renewal struct {
	// Cluster is the new cluster's id, History the next history.
	Cluster [16]byte
	History uint16
	// Index and Term are those of the entry up to which the state is brought; the log begins behind it.
	Index, Term uint64
	// Hard is the hard state of the new log; its Commit is Index.
	Hard wal.HardState
	// Fresh leaves the old state out: the new one is made from nothing.
	Fresh bool
	// Segment is the number of the new log's first segment: behind all that there are.
	Segment uint64
}

// Renew makes the next generation out of the present one: a copy of its state, which bring has to bring to Index, and a log
// that begins behind that, with this node as the only voter. Nothing of the present generation is changed. The stamp decides, as in
// Install: it names generation, cluster and history in one atomic write. A start removes what is in use no more.
//
// Neither log nor state of the directory may be open. Errors: those of bring, ErrDisk, and of a full disk.
func (d *Dir) Renew(r Renewal, log wal.LogOptions, state kv.StateOptions, bring func(s *kv.State) error) error {
	if err := log.SetDefaults(); err != nil {
		return err
	}
	next := &Dir{fs: d.fs, path: d.path, draw: d.draw, key: d.key, stamp: d.Stamp()}
	next.stamp.Cluster, next.stamp.History, next.stamp.HasLog = r.Cluster, r.History, true
	next.stamp.Loss = 0 // there is nobody left to recover from
	next.stamp.Generation++
	base := next.base()
	if err := d.fs.RemoveAll(base); err != nil {
		return fmt.Errorf("removing %s, which is not in use: %w", base, err)
	}
	if err := fsys.MakeDirs(d.fs, base); err != nil {
		return fmt.Errorf("making %s: %w", base, err)
	}
	if !r.Fresh {
		if err := kv.Copy(d.fs, d.fs.PathJoin(d.base(), kv.DirName), d.fs.PathJoin(base, kv.DirName)); err != nil {
			return fmt.Errorf("copying the state: %w", err)
		}
	}
	if err := next.bringState(state, r.Index, bring); err != nil {
		return err
	}
	r.Hard.Commit = r.Index
	if err := next.beginLog(base, log, wal.Anchor{Index: r.Index, Term: r.Term}, r.Segment, r.Hard); err != nil {
		return fmt.Errorf("beginning the log in %s: %w", d.fs.PathJoin(base, wal.DirName), err)
	}
	if err := fsys.ReplaceFile(d.fs, base, votersName, encodeVoters([]uint64{next.stamp.Node})); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.restamp(next.stamp)
}

// bringState opens the state, has it brought to an entry, and leaves it durable.
func (d *Dir) bringState(opts kv.StateOptions, index uint64, bring func(s *kv.State) error) error {
	s, err := d.OpenState(opts)
	if err != nil {
		return err
	}
	err = bring(s)
	if at := s.AppliedIndex(); err == nil && at != index {
		err = fmt.Errorf("oncemq: the state was to be brought to entry %d, and is at %d", index, at)
	}
	if err == nil {
		err = s.Flush()
	}
	return errors.Join(err, s.Close())
}

// settleVoters puts the list of voters that came with a generation in the place of the former one, and forgets where the nodes of the
// former cluster were. Until that is done, the generation's list counts.
func (d *Dir) settleVoters() error {
	path := d.fs.PathJoin(d.base(), votersName)
	if d.base() == d.path {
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
	return fsys.SyncDir(d.fs, d.base())
}
