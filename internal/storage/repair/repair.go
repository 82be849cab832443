package repair

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Result describes a repaired directory. Its log holds the entries after Base up to Last, and its state has
// applied the entries up to Applied.
type Result struct {
	Base, Last, Applied uint64
	// Node is the node whose checkpoint became the state. It is 0 if the state was kept or will be rebuilt from
	// the log.
	Node uint64
}

// Repair writes a new generation of log and state, and switches to it. It uses the fetched checkpoint if there
// is a complete one. Otherwise it requires [Salvage.Complete]. It returns nil and no error if data is still
// missing.
//
// The switch is one write of the identity file, which also clears the directory's loss flags, and no old file
// is removed before it. If the result is nil, the directory is therefore unchanged, except that an unusable
// checkpoint is deleted. If it is not nil, the caller must close the Salvage, whose files are gone.
//
// The errors are ErrFetched, ErrFull, ErrDisk, and ErrCorrupt if data has become unreadable since Open.
func (s *Salvage) Repair(opts wal.LogOptions) (*Result, error) {
	d := s.dir
	if err := opts.SetDefaults(); err != nil || s.leaderReason != nil {
		return nil, err
	}
	m, err := d.CompleteFetch()
	if err != nil || (m == nil && !s.Complete()) {
		return nil, err
	}
	plan, err := s.plan(m)
	if err != nil {
		if errors.Is(err, storage.ErrFetched) {
			err = errors.Join(err, d.DropFetch())
		}
		return nil, err
	}
	switched, err := d.Rebuild(datadir.Rebuild{
		Checkpoint: m, KeepState: plan.applied > 0, Lost: s.found.State.Lost, Base: plan.base, Log: opts,
		Fill: func(l *wal.Log) error { return s.copyLog(l, plan) },
	})
	if !switched {
		return nil, err
	}
	done := &Result{Base: plan.base.Index, Last: plan.last, Applied: plan.applied}
	if m != nil {
		done.Node = m.Node
	}
	return done, err
}

// copyLog appends the hard state and then the entries, in ascending order, to the new log.
func (s *Salvage) copyLog(l *wal.Log, plan repairPlan) error {
	if err := l.Append(wal.Append{Group: s.group, State: plan.hard}); err != nil {
		return err
	}
	for i := len(s.parts) - 1; i >= 0; i-- {
		part := &s.parts[i]
		for lo, hi := max(part.first, plan.base.Index+1), min(part.last, plan.last)+1; lo < hi; {
			entries, err := part.read(s.dir, lo, hi)
			if err != nil {
				return err
			}
			if err := l.Append(wal.Append{Group: s.group, Entries: entries}); err != nil {
				return err
			}
			lo += uint64(len(entries))
		}
	}
	if last := l.LastIndex(); last != plan.last {
		return fmt.Errorf("%w: the repaired log ends with entry %d instead of %d; report this as a bug",
			storage.ErrCorrupt, last, plan.last)
	}
	return nil
}

// read returns at least one of the part's entries with lo <= index < hi, starting at lo.
func (part *salvagePart) read(d *datadir.Dir, lo, hi uint64) ([]wal.Entry, error) {
	if part.piece != nil {
		return part.piece.Entries(nil, lo, hi, wal.RangeBytes)
	}
	x, err := readRangeFile(d, part.path)
	if err != nil {
		return nil, err
	}
	first := x.Entries[0].Index
	if lo < first || hi > first+uint64(len(x.Entries)) {
		return nil, fmt.Errorf("%w: %s has entries %d to %d, and had %d to %d", wal.ErrBadRange, part.path, first,
			first+uint64(len(x.Entries))-1, part.first, part.last)
	}
	return x.Entries[lo-first : hi-first], nil
}

// ReadRange answers another node's query from the readable pieces. ok is false if no piece has entry q.Last.
// The piece may hold entries that were replaced later. That is harmless, because the requester validates them
// against its own anchor.
func (s *Salvage) ReadRange(q wal.RangeQuery) (x wal.EntryRange, ok bool, err error) {
	for _, p := range s.found.Log.Pieces {
		if x, ok, err = p.ReadRange(q); ok || err != nil {
			return x, ok, err
		}
	}
	return wal.EntryRange{}, false, nil
}

// OfferIndex returns the applied index of the checkpoint that Checkpoint would create. It returns 0 if none is
// possible, because the state is not intact or the term of its last entry is uncertain.
func (s *Salvage) OfferIndex() uint64 {
	if applied, ok := s.AppliedIndex(); ok && s.found.State.Lost.Empty() && s.committedTerm(applied) > 0 {
		return applied
	}
	return 0
}

// committedTerm returns the term of a committed entry, or 0 if it is uncertain. An entry in a piece may have
// been replaced in a lost part of the log. That is ruled out only up to the piece's own commit index, and in
// the last piece if the end of the log is intact.
func (s *Salvage) committedTerm(index uint64) uint64 {
	for _, p := range s.found.Log.Pieces {
		term, err := p.Term(index)
		endsIntactLog := s.leaderReason == nil && p == s.found.Log.Newest()
		if err == nil && (index <= p.Commit() || endsIntactLog) {
			return term
		}
	}
	return 0
}

// Checkpoint creates a checkpoint of the closed state for other nodes, and reads all of its files to do so.
// about fills in the digest and the voters, as for Dir.MakeCheckpoint. It returns ErrUnavailable if OfferIndex
// is 0.
func (s *Salvage) Checkpoint(about func(m *datadir.Manifest, in *kv.State) error) (*datadir.Checkpoint, error) {
	applied := s.OfferIndex()
	if applied == 0 {
		return nil, fmt.Errorf("a checkpoint of %s: %w", s.found.State.Path, storage.ErrUnavailable)
	}
	return s.dir.CheckpointClosed(s.group, wal.Anchor{Index: applied, Term: s.committedTerm(applied)}, about)
}
