package repair

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Mended says what a directory was mended to: the log goes from behind Base to Last, the state up to Applied.
type Mended struct {
	Base, Last, Applied uint64
	// Node is the one that the checkpoint came from, 0 where the state is the directory's own or made from the log.
	Node uint64
}

// Mend makes the directory whole, if everything for that is there: with the checkpoint that was fetched, if one is
// complete and fits, or with what Whole says. It is a new generation, and the write of the stamp that switches to it
// takes the marks away; nothing is removed before. nil: something is missing yet. Behind an error the directory is as
// it was, but for a checkpoint that doesn't fit, which is dropped. Close the Salvage behind a success: its files are
// gone. Errors: ErrFetched, ErrFull, ErrDisk, ErrCorrupt where what could be read can't be any more.
func (s *Salvage) Mend(opts wal.LogOptions) (*Mended, error) {
	d := s.dir
	if err := opts.SetDefaults(); err != nil || s.unsure != nil {
		return nil, err
	}
	m, err := d.CompleteFetch()
	if err != nil || m == nil && !s.Whole() {
		return nil, err
	}
	stand, err := s.stand(m)
	if err != nil {
		if errors.Is(err, storage.ErrFetched) {
			err = errors.Join(err, d.DropFetch())
		}
		return nil, err
	}
	switched, err := d.Rebuild(datadir.Rebuild{
		Checkpoint: m, KeepState: stand.applied > 0, Lost: s.in.State.Lost, Base: stand.base, Log: opts,
		Fill: func(l *wal.Log) error { return s.copyLog(l, stand) },
	})
	if !switched {
		return nil, err
	}
	done := &Mended{Base: stand.base.Index, Last: stand.last, Applied: stand.applied}
	if m != nil {
		done.Node = m.Node
	}
	return done, err
}

// copyLog writes the new log, from its lowest entry on.
func (s *Salvage) copyLog(l *wal.Log, stand footing) error {
	if err := l.Append(wal.Append{Group: s.group, State: stand.hard}); err != nil {
		return err
	}
	for i := len(s.parts) - 1; i >= 0; i-- {
		part := &s.parts[i]
		for lo, hi := max(part.first, stand.base.Index+1), min(part.last, stand.last)+1; lo < hi; {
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
	if last := l.LastIndex(); last != stand.last {
		return fmt.Errorf("%w: the repaired log ends with entry %d instead of %d; report this as a bug",
			storage.ErrCorrupt, last, stand.last)
	}
	return nil
}

// read reads some entries of a part from lo on, at least one, all below hi.
func (part *salvagePart) read(d *datadir.Dir, lo, hi uint64) ([]wal.Entry, error) {
	if part.piece != nil {
		return part.piece.Entries(nil, lo, hi, wal.StretchBytes)
	}
	x, err := readStretch(d, part.path)
	if err != nil {
		return nil, err
	}
	first := x.Entries[0].Index
	if lo < first || hi > first+uint64(len(x.Entries)) {
		return nil, fmt.Errorf("%w: %s has entries %d to %d, and had %d to %d", wal.ErrStretch, part.path, first,
			first+uint64(len(x.Entries))-1, part.first, part.last)
	}
	return x.Entries[lo-first : hi-first], nil
}

// Stretch answers another node's query from the pieces that can be read: ok is false where none has all of it. Whether
// a piece is of the log as it was at the end doesn't matter, only that it was the log once.
func (s *Salvage) Stretch(q wal.StretchQuery) (x wal.Stretch, ok bool, err error) {
	for _, p := range s.in.Log.Pieces {
		if x, ok, err = p.Stretch(q); ok || err != nil {
			return x, ok, err
		}
	}
	return wal.Stretch{}, false, nil
}

// Offers is the entry up to which a checkpoint goes that Checkpoint would make, 0 where it can't make any: the state
// isn't sound, or the term of its last entry isn't certain.
func (s *Salvage) Offers() uint64 {
	if applied, ok := s.State(); ok && s.in.State.Lost.Empty() && s.committedTerm(applied) > 0 {
		return applied
	}
	return 0
}

// committedTerm is the term of an entry that was committed, 0 where it isn't certain: what a piece says of entries up
// to the commit index in it was never replaced, and nothing was of the last piece's.
func (s *Salvage) committedTerm(index uint64) uint64 {
	for _, p := range s.in.Log.Pieces {
		term, err := p.Term(index)
		if err == nil && (index <= p.Commit() || s.unsure == nil && p == s.in.Log.Newest()) {
			return term
		}
	}
	return 0
}

// Checkpoint makes a checkpoint of the state as it lies there, for other nodes; about fills in digest and voters, as
// for Dir.MakeCheckpoint. It reads all files. Errors: ErrUnavailable where Offers is 0, and of the disk.
func (s *Salvage) Checkpoint(about func(m *datadir.Manifest, in *kv.State) error) (*datadir.Checkpoint, error) {
	applied := s.Offers()
	if applied == 0 {
		return nil, fmt.Errorf("a checkpoint of %s: %w", s.in.State.Path, storage.ErrUnavailable)
	}
	return s.dir.CheckpointClosed(s.group, wal.Anchor{Index: applied, Term: s.committedTerm(applied)}, about)
}
