package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Salvage holds the readable remains of a corrupt directory, and the entries that other nodes have sent to
// repair it. One goroutine calls AddRange and Repair. Other methods may run concurrently with each other, but
// not with those two.
//
// A directory can be repaired without a leader if its node has certainly lost no vote and no acknowledged
// entry. The repaired node may then vote again, and its earlier acknowledgements still count, for these
// reasons:
//
//   - The hard state is certain. A hard state was written after the last unreadable place, and no synced data
//     is missing after it (LogInspection.StateCertain). So the node votes as it would have voted before.
//   - The end of the log is certain. The last piece reaches the end and knows its own indexes (TailLost is
//     false), so all lost data precedes it. Every entry that the node acknowledged, and that no later leader
//     replaced, is therefore in the repaired log or at or below its base.
//   - Earlier entries are accepted only if they match the anchor, which is the lowest entry known so far. They
//     must come from a log that has the anchor's index and term, or end just before the anchor with an entry of
//     the anchor's term. Raft's log matching property then guarantees that they are the right ones; see
//     [wal.Anchor]. The same test applies to this log's own earlier pieces, because the lost part may have
//     replaced their entries.
//   - The state holds only committed entries, and the log reaches down to its applied index c. A checkpoint may
//     be ahead of the log, or have a different term at c. In that case none of the log's entries from c on was
//     or can be committed, and the log restarts empty after c, as Raft does with a snapshot. The checkpoint
//     holds everything committed up to c.
//   - A value that the state left in a log segment is corrupt together with its entry. It is restored from the
//     same entry in the repaired log, and must then match the checksum that the state holds for it.
//   - The commit index can only rise to c, and the term to that of entry c. A higher term clears the vote, as
//     always in Raft.
//
// If the hard state or the end of the log is uncertain, the directory is marked with LostPromise and needs a
// checkpoint that a leader has confirmed ([datadir.Confirmation]). Peers alone are not enough: two of three
// nodes that lost the ends of their logs may be the only ones that acknowledged a committed entry, and no node
// could tell.
//
// The files cannot reveal that the disk has silently dropped the last synced appends. That is detected as on
// any other node: by the next leader, or because the log ends before the state's applied index.
type Salvage struct {
	dir   *datadir.Dir
	found *datadir.Inspection
	group uint16
	// parts are the sources of the new log's entries, highest first. Together they cover the indexes low to
	// last.
	parts     []salvagePart
	low, last uint64
	// anchor is the lowest entry whose term is known. Its index is low or low-1.
	anchor       wal.Anchor
	leaderReason error // why a repair without a leader is unsafe, or nil
}

// salvagePart is a run of consecutive entries. It is read from piece, or else from the file of fetched entries
// at path.
type salvagePart struct {
	first, last uint64
	piece       *wal.Piece
	path        string
}

// Open inspects a directory whose log and state are closed, and adds what it finds to the directory's loss
// flags. If the state can be opened, Open passes it to look, as for InspectOptions.State. The caller must close
// the result. Open fails with ErrDisk, or if the directory cannot be listed.
func Open(d *datadir.Dir, group uint16, look func(*kv.State) error) (*Salvage, error) {
	in, err := d.Inspect(group, look)
	if err != nil {
		return nil, err
	}
	s := &Salvage{dir: d, found: in, group: group, leaderReason: needsLeader(in, d.Loss())}
	if err = s.recordLoss(); err == nil && s.leaderReason == nil {
		s.addLastPiece()
		err = s.extendDown()
	}
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	return s, nil
}

// Close closes the files of the corrupt log.
func (s *Salvage) Close() error { return s.found.Close() }

// needsLeader returns the reason why the node may have lost its vote or an acknowledged entry, or nil if it has
// not.
func needsLeader(in *datadir.Inspection, loss storage.Loss) error {
	log, last := in.Log, in.Log.Newest()
	switch {
	case loss&storage.LostPromise != 0:
		return errors.New("entries that the node has acknowledged, or its vote, may be lost")
	case !in.IdentityRead || in.Voters == nil:
		return errors.New("the identity file (STAMP) or the list of nodes can't be read")
	case last == nil || log.TailLost:
		return errors.New("the end of the log is lost")
	case !log.StateCertain:
		return errors.New("the newest term and vote are lost")
	case in.State.Opened && in.State.Applied > last.Last(), log.State.Commit > last.Last():
		return fmt.Errorf("the log ends with entry %d, and the node had entries up to %d", last.Last(), max(in.State.Applied, log.State.Commit))
	}
	return nil
}

// recordLoss adds the inspection's findings to the directory's loss flags.
func (s *Salvage) recordLoss() error {
	more := storage.Loss(0)
	if s.leaderReason != nil {
		more |= storage.LostPromise
	}
	extentUnknown := len(s.found.State.Corruption) > 0 && s.found.State.Lost.Empty()
	if !s.found.State.Opened || extentUnknown {
		more |= storage.LostState
	}
	if len(s.found.Log.Corruption) > 0 || !s.found.State.Lost.Empty() {
		more |= storage.LostLog
	}
	why := s.leaderReason
	if why == nil {
		why = errors.New("the state is gone")
	}
	if n := len(s.found.Corruption); n > 0 {
		why = fmt.Errorf("%s: %s", s.found.Corruption[n-1].Path, s.found.Corruption[n-1].What)
	}
	return s.dir.MarkLoss(more, why)
}

// NeedsLeader returns the reason why only a leader can repair the directory. It returns nil if the directory
// can be repaired alone, or with data from any node.
func (s *Salvage) NeedsLeader() error { return s.leaderReason }

// addLastPiece starts the new log with the last piece, the only one that certainly belongs to it.
func (s *Salvage) addLastPiece() {
	p := s.found.Log.Newest()
	s.low, s.last = p.Last()+1, p.Last()
	s.addPart(salvagePart{first: p.First(), last: p.Last(), piece: p}, p.PrevTerm())
}

// addPart extends the new log downwards with a part that ends at s.low-1, and lowers the anchor. before is the
// term of the entry before the part, or 0 if it is unknown.
func (s *Salvage) addPart(part salvagePart, before uint64) {
	if part.first <= part.last {
		s.parts = append(s.parts, part)
	}
	s.low = part.first
	switch {
	case s.low == 1:
		s.anchor = wal.Anchor{}
	case before > 0:
		s.anchor = wal.Anchor{Index: s.low - 1, Term: before}
	case part.first <= part.last:
		term, err := s.term(s.low)
		if err == nil {
			s.anchor = wal.Anchor{Index: s.low, Term: term}
		}
	}
}

// term returns the term of the anchor, or of an entry of the new log.
func (s *Salvage) term(index uint64) (uint64, error) {
	if index == s.anchor.Index {
		return s.anchor.Term, nil
	}
	for _, part := range s.parts {
		if index < part.first || index > part.last {
			continue
		}
		if part.piece != nil {
			return part.piece.Term(index)
		}
		x, err := readRangeFile(s.dir, part.path)
		if err != nil {
			return 0, err
		}
		return x.Entries[index-x.Entries[0].Index].Term, nil
	}
	return 0, fmt.Errorf("term of entry %d: %w", index, storage.ErrUnavailable)
}

// extendDown extends the new log downwards as far as local data allows. It uses the earlier pieces of the
// corrupt log, and the entries that were already fetched.
func (s *Salvage) extendDown() error {
	for {
		low, anchor := s.low, s.anchor
		for _, p := range s.found.Log.Pieces {
			s.tryPiece(p)
		}
		if err := s.tryFetched(); err != nil {
			return err
		}
		if s.low == low && s.anchor == anchor {
			return nil
		}
	}
}

// tryPiece extends the new log with an earlier piece, if the piece has the anchor's term at the anchor's index
// or just before it.
func (s *Salvage) tryPiece(p *wal.Piece) {
	if s.anchor.Index == 0 || p.First() > s.low-1 || p.Last() < s.low-1 {
		return
	}
	for _, index := range []uint64{s.anchor.Index, s.low - 1} {
		if term, err := p.Term(index); err == nil && index <= p.Last() && term == s.anchor.Term {
			s.addPart(salvagePart{first: p.First(), last: s.low - 1, piece: p}, p.PrevTerm())
			return
		}
	}
}

// tryFetched extends the new log with the file of fetched entries that ends at s.low-1, if there is one. It
// removes that file if it is corrupt or does not match the anchor.
func (s *Salvage) tryFetched() error {
	names, err := s.dir.FS().List(s.dir.Path(datadir.RepairDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("listing %s: %w", s.dir.Path(datadir.RepairDir), err)
	}
	slices.Sort(names)
	for _, name := range names {
		if last, ok := parseRangeFileName(name); !ok || last != s.low-1 || s.low == 0 {
			continue
		}
		path := s.dir.FS().PathJoin(s.dir.Path(datadir.RepairDir), name)
		x, err := readRangeFile(s.dir, path)
		if err == nil {
			err = x.Check(s.anchor, s.low-1)
		}
		if err == nil {
			s.addPart(salvagePart{first: x.Entries[0].Index, last: s.low - 1, path: path}, x.PrevTerm)
			return nil
		}
		if err := s.dir.FS().Remove(path); err != nil {
			return fmt.Errorf("removing %s, which is unusable: %w", path, err)
		}
	}
	return nil
}

// NextQuery returns the query for the entries that the log lacks in order to follow a state whose applied index
// is floor. ok is false if none are lacking, or if the directory needs a leader.
func (s *Salvage) NextQuery(floor uint64) (q wal.RangeQuery, ok bool) {
	if s.leaderReason != nil || s.anchor.Index <= floor {
		return q, false
	}
	return wal.RangeQuery{Lowest: max(floor, 1), Last: s.low - 1, Anchor: s.anchor.Index}, true
}

// AddRange checks a node's answer to the latest NextQuery, stores it durably, and extends the log with it. It
// returns ErrBadRange if the entries may not belong to this log, and otherwise ErrDisk or ErrFull.
func (s *Salvage) AddRange(x *wal.EntryRange) error {
	if err := x.Check(s.anchor, s.low-1); err != nil {
		return err
	}
	if err := writeRangeFile(s.dir, x); err != nil {
		return err
	}
	return s.extendDown()
}

// AppliedIndex returns the applied index of the directory's own state. ok is false if that state is unusable.
func (s *Salvage) AppliedIndex() (applied uint64, ok bool) {
	return s.found.State.Applied, s.dir.Loss()&storage.LostState == 0
}

// Floor returns the index down to which the log must reach for the directory's own state to be kept. That is
// the applied index, or less if corrupt values have to be restored from the entries that stored them. ok is
// false if the state is unusable.
func (s *Salvage) Floor() (index uint64, ok bool) {
	index, ok = s.AppliedIndex()
	if lost := s.found.State.Lost; !lost.Empty() {
		index = min(index, lost.FirstEntry()-1)
	}
	return index, ok
}

// MinCheckpointIndex returns the lowest applied index of a checkpoint that the log can follow.
func (s *Salvage) MinCheckpointIndex() uint64 { return max(s.anchor.Index, 1) }

// Complete reports whether Repair can succeed without a checkpoint. That requires the directory's own state and
// all entries after its Floor, or else all entries from index 1.
func (s *Salvage) Complete() bool {
	floor, ok := s.Floor()
	return s.leaderReason == nil && (s.anchor.Index == 0 || (ok && s.anchor.Index <= floor))
}

// repairPlan describes the repaired generation. Its log holds the entries after base up to last, and the hard
// state hard. Its state has applied the entries up to applied.
type repairPlan struct {
	base    wal.Anchor
	last    uint64
	hard    wal.HardState
	applied uint64
}

// plan decides how the new log follows the checkpoint m, or the directory's own state if m is nil. It returns
// ErrFetched if the checkpoint does not fit the log.
func (s *Salvage) plan(m *datadir.Manifest) (repairPlan, error) {
	p := repairPlan{base: s.anchor, last: s.last, hard: s.found.Log.State}
	if m == nil {
		p.applied, _ = s.AppliedIndex()
		if s.dir.Loss()&storage.LostState != 0 {
			p.applied = 0
		}
		p.hard.Commit = max(p.hard.Commit, p.applied)
		return p, nil
	}
	p.applied = m.Index
	if m.Index < s.MinCheckpointIndex() {
		return p, fmt.Errorf("%w: it goes up to entry %d, and the remaining log begins after %d",
			storage.ErrFetched, m.Index, s.anchor.Index)
	}
	if m.Index <= s.last {
		switch term, err := s.term(m.Index); {
		case err != nil:
			return p, err
		case term != m.Term && m.Index <= p.hard.Commit:
			return p, fmt.Errorf("%w: its last entry, %d, is of term %d, and here one of term %d was committed",
				storage.ErrFetched, m.Index, m.Term, term)
		case term != m.Term:
			p.base, p.last = wal.Anchor{Index: m.Index, Term: m.Term}, m.Index
		}
	} else if m.Index > s.last {
		p.base, p.last = wal.Anchor{Index: m.Index, Term: m.Term}, m.Index
	}
	if m.Term > p.hard.Term {
		p.hard.Term, p.hard.Vote = m.Term, 0
	}
	p.hard.Commit = max(p.hard.Commit, m.Index)
	return p, nil
}
