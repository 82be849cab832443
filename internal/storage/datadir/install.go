package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Install brings the directory in order before its log and state are opened, and installs the checkpoint that was fetched, if
// one is complete: a new generation, whose state is the checkpoint's and whose log begins behind it with the term and vote of
// the old one. Until the stamp names it, and that is one atomic write, the old generation is what a start finds; from then on
// the new one. A checkpoint that the log has overtaken is dropped: entries behind it may have been acknowledged.
//
// Where the disk is too full for it the checkpoint is dropped as well, and the node goes on with what it had. opts are
// those of OpenLog. Errors: those of OpenLog, ErrDisk.
func (d *Dir) Install(opts wal.LogOptions) (installed *Manifest, err error) {
	if err := opts.SetDefaults(); err != nil {
		return nil, err
	}
	if d.Loss() != 0 {
		return d.heal(opts)
	}
	if err := d.sweep(); err != nil {
		return nil, err
	}
	m, err := d.CompleteFetch()
	if err != nil || m == nil {
		return nil, err
	}
	state, seq, err := d.succeed(m, opts)
	if err != nil {
		return nil, err
	}
	if state == (wal.HardState{}) {
		return nil, d.DropFetch()
	}
	return d.install(m, state, seq, opts)
}

// install makes the checkpoint the next generation, and removes the one before.
func (d *Dir) install(m *Manifest, state wal.HardState, seq uint64, opts wal.LogOptions) (*Manifest, error) {
	next := d.Stamp().Generation + 1
	if err := d.prepare(next, m, state, seq, opts); err != nil {
		if fsys.IsFull(err) {
			return nil, errors.Join(d.fs.RemoveAll(d.generation(next)), d.DropFetch())
		}
		return nil, fmt.Errorf("installing the fetched checkpoint of entry %d: %w", m.Index, err)
	}
	if err := d.switchTo(next); err != nil {
		return nil, err
	}
	if err := d.sweep(); err != nil {
		return nil, err
	}
	return m, d.DropFetch()
}

// CompleteFetch is the manifest of a checkpoint that was fetched and verified; nil where there is none. One that lacks
// a file is dropped.
func (d *Dir) CompleteFetch() (*Manifest, error) {
	path := d.fs.PathJoin(d.Path(fetchName), completeName)
	b, err := fsys.ReadFile(d.fs, path, MaxManifestBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	m, err := DecodeManifest(b)
	stamp := d.Stamp()
	if err != nil || m.Cluster != stamp.Cluster || m.History != stamp.History {
		return nil, d.DropFetch()
	}
	for i := range m.Files {
		info, err := d.fs.Stat(d.fetched(&m.Files[i]))
		if err != nil || info.Size() != m.Files[i].Bytes {
			return nil, d.DropFetch()
		}
	}
	return &m, nil
}

// fetched is the path of a file that was fetched.
func (d *Dir) fetched(f *CheckpointFile) string {
	return d.fs.PathJoin(d.fs.PathJoin(d.Path(fetchName), kv.DirName), f.Name)
}

// succeed reads from the present log the hard state that the new one takes over, and the number its first segment gets: no
// number comes twice. A zero state means that the log has, or had, the checkpoint's entry: it goes on itself.
func (d *Dir) succeed(m *Manifest, opts wal.LogOptions) (state wal.HardState, seq uint64, err error) {
	l, err := d.OpenLog(opts)
	if err != nil {
		return state, 0, err
	}
	state = l.HardState()
	term, termErr := l.Term(m.Index)
	if l.FirstIndex() > m.Index+1 || state.Commit >= m.Index || termErr == nil && term == m.Term {
		return wal.HardState{}, 0, l.Close()
	}
	if m.Term > state.Term {
		state.Term, state.Vote = m.Term, 0
	}
	state.Commit = m.Index
	return state, l.NextSegment(), l.Close()
}

// prepare makes a generation whole and durable.
func (d *Dir) prepare(n uint32, m *Manifest, state wal.HardState, seq uint64, opts wal.LogOptions) error {
	path := d.generation(n)
	if err := d.fs.RemoveAll(path); err != nil {
		return err
	}
	if err := d.linkFetched(m, d.fs.PathJoin(path, kv.DirName)); err != nil {
		return err
	}
	return d.beginLog(path, opts, wal.Anchor{Index: m.Index, Term: m.Term}, seq, state)
}

// beginLog writes a log without entries into the generation in the directory parent. It continues after base.
func (d *Dir) beginLog(
	parent string, opts wal.LogOptions, base wal.Anchor, firstSegment uint64, state wal.HardState,
) error {
	return wal.Create(d.logIn(parent), opts, base, firstSegment, func(l *wal.Log) error {
		return l.Append(wal.Append{Group: opts.Group, State: state})
	})
}

// linkFetched makes a state of the files of a checkpoint that was fetched.
func (d *Dir) linkFetched(m *Manifest, files string) error {
	if err := fsys.MakeDirs(d.fs, files); err != nil {
		return err
	}
	for i := range m.Files {
		f := &m.Files[i]
		if err := fsys.LinkOrCopy(d.fs, d.fetched(f), d.fs.PathJoin(files, f.Name)); err != nil {
			return err
		}
	}
	return fsys.SyncDir(d.fs, files)
}

// switchTo makes a generation the present one.
func (d *Dir) switchTo(n uint32) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	stamp := d.stamp
	stamp.Generation, stamp.HasLog, stamp.Loss = n, true, 0
	return d.restamp(stamp)
}
