package wal

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
)

// Piece is a readable range of entries in a log that may be corrupt (see [Inspect]). Pieces are separated by
// holes, which are unreadable parts of the files. A piece's base is the entry just before its first. A Piece is
// valid until its LogInspection is closed, and is safe for concurrent use.
type Piece struct {
	// Contiguous is true if the piece starts exactly where the previous one ends, so that the hole between them
	// contained no entries.
	Contiguous bool

	log *Log // used only for reading
	// unplaced is true while the piece has only hard states, so that its place among the log's indexes is
	// unknown.
	unplaced        bool
	baseTermUnknown bool // the base's index is known, but not its term
	state           HardState
	stateAt         position             // position of the newest hard state, or zero if there is none
	findings        []storage.Corruption // batches with valid checksums but impossible contents
}

// First returns the index of the piece's first entry.
func (p *Piece) First() uint64 { return p.log.FirstIndex() }

// Last returns the index of the piece's last entry, or First()-1 if it has none.
func (p *Piece) Last() uint64 { return p.log.LastIndex() }

// Term returns the term of an entry in the piece, or of the entry just before it if that term is known. For
// other indexes it returns ErrCut or ErrUnavailable.
func (p *Piece) Term(index uint64) (uint64, error) {
	if (p.baseTermUnknown || p.unplaced) && index < p.First() {
		return 0, fmt.Errorf("term of entry %d: %w", index, storage.ErrCut)
	}
	return p.log.Term(index)
}

// Commit returns the commit index of the newest hard state in the piece, or 0 if it has none.
func (p *Piece) Commit() uint64 { return p.state.Commit }

// Entries is like [Log.Entries], but reads from the piece.
func (p *Piece) Entries(dst []Entry, lo, hi, maxBytes uint64) ([]Entry, error) {
	return p.log.Entries(dst, lo, hi, maxBytes)
}

// startPiece starts a new piece. body holds the records of its first batch.
func (s *logScan) startPiece(seg *segment, body []byte) {
	p := &Piece{unplaced: true, log: &Log{
		loc: s.loc, fs: s.loc.FS, dirPath: s.Path, opts: LogOptions{Group: s.group},
		index: index{terms: []termRun{{}}},
	}}
	var r record
	if n := r.decode(body, seg.salt); n > 0 && r.kind == kindBase && s.Newest() != nil {
		// A segment's first batch starts with a base record, which names the entry before it. If the previous
		// piece ends with that entry, only the segment header was lost.
		before := s.Newest()
		live := before.log.live
		p.Contiguous = !before.unplaced && live[len(live)-1].seq != seg.seq && r.index == before.Last() &&
			before.log.termOf(r.index) == r.term
	}
	s.Pieces = append(s.Pieces, p)
	s.inHole = false
}

// findBase looks for the piece's base in an intact batch, before the batch is replayed. A hard state reveals
// nothing about the base. An entry reveals its index, but not its term. A base record reveals both. Such a
// record starts each segment, and also appears where a new leader has replaced entries, so it can turn up in a
// later batch.
func (p *Piece) findBase(body []byte, salt uint32) {
	if !p.unplaced && !p.baseTermUnknown {
		return
	}
	var r record
	for at := 0; at < len(body); {
		n := r.decode(body[at:], salt)
		if n == 0 {
			return
		}
		at += n
		switch {
		case r.kind == kindBase && (p.unplaced || r.index == p.log.base()):
			p.log.terms[0] = termRun{r.index, r.term}
			p.unplaced, p.baseTermUnknown = false, false
			return
		case r.kind == kindBase && r.index < p.log.base():
			p.baseTermUnknown = false // replaying the record resets the piece to this lower base
			return
		case r.kind == kindEntry && p.unplaced && r.index > 0:
			p.log.terms[0] = termRun{from: r.index - 1}
			p.unplaced, p.baseTermUnknown = false, true
		}
	}
}

// PrevTerm returns the term of the entry before the piece's first one, or 0 if it is unknown.
func (p *Piece) PrevTerm() uint64 {
	term, err := p.Term(p.First() - 1)
	if err != nil {
		return 0
	}
	return term
}
