package wal

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/varint"
)

// Anchor is the index and term of an entry that certainly belongs to a log. A node that repairs its log fetches
// the missing earlier entries from another node, whose log may have diverged. It accepts them by one of two
// rules:
//
//   - If the other log has an entry with the anchor's index and term, all its earlier entries are the right
//     ones (Raft's log matching property). It is enough that the other log knows the term at that index.
//   - An earlier entry with the anchor's term is the right one too, and so are the entries before it. The
//     single leader of that term created both entries, and a leader never replaces its own.
type Anchor struct{ Index, Term uint64 }

// RangeQuery asks another node for the entries that lead up to the requester's [Anchor].
type RangeQuery struct {
	// Lowest and Last are the first and last index wanted. If the entries do not fit into one answer, the
	// lowest ones are left out.
	Lowest, Last uint64
	// Anchor is the index of the requester's anchor, whose term it does not send. It is Last+1 if the requester
	// has that entry, and Last if it knows only the entry's term and still needs its data. A responder whose
	// log ends at Last anchors its answer there.
	Anchor uint64
}

// EntryRange is the answer to a RangeQuery: consecutive entries, and the responder's index and term for the
// anchor. The last entry is the anchor or the one just before it.
type EntryRange struct {
	Anchor Anchor
	// PrevTerm is the term of the entry before the first one, or 0 if that is unknown or does not exist.
	PrevTerm uint64
	Entries  []Entry
}

const (
	// RangeBytes limits the data in one answer, and rangeEntries its number of entries. An answer always has at
	// least one entry, however large.
	RangeBytes   = 1 << 20
	rangeEntries = 1024
	// MaxRangeBytes is the longest encoding that DecodeEntryRange accepts.
	MaxRangeBytes = 16 << 20
)

// ErrBadRange means that the entries from another node are malformed, or may not belong to this log.
var ErrBadRange = errors.New("oncemq: the fetched entries can't be used")

// ReadRange answers a query. ok is false if the query is invalid, if the log does not have entry q.Last, or if
// entries were discarded or replaced during the call. The only error is ErrCorrupt. Any goroutine may call it.
func (l *Log) ReadRange(q RangeQuery) (s EntryRange, ok bool, err error) {
	l.mu.RLock()
	first := l.base() + 1
	last := l.lastIndex()
	replaced := l.replaced
	l.mu.RUnlock()
	if q.Last < first || q.Last > last || q.Anchor < q.Last || q.Lowest > q.Last {
		return s, false, nil
	}
	lo := max(q.Lowest, first, q.Last-min(rangeEntries, q.Last)+1)
	for {
		if s.Entries, err = l.Entries(nil, lo, q.Last+1, RangeBytes); err != nil {
			return EntryRange{}, false, ignoreGone(err)
		}
		if n := uint64(len(s.Entries)); n == q.Last-lo+1 {
			break
		}
		lo = q.Last - (q.Last-lo)/2
	}
	s.Anchor.Index = q.Anchor
	if q.Anchor > last {
		s.Anchor.Index = q.Last
	}
	if s.Anchor.Term, err = l.Term(s.Anchor.Index); err == nil {
		s.PrevTerm, err = l.Term(lo - 1)
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	// If a new leader replaced entries in the meantime, the result may mix two versions of the log.
	return s, err == nil && l.replaced == replaced, ignoreGone(err)
}

// ignoreGone returns nil if err only means that the entries left the log during the read: at its start, because
// old entries were discarded (ErrCut), or at its end, because a new leader replaced them (ErrUnavailable).
func ignoreGone(err error) error {
	if errors.Is(err, storage.ErrCut) || errors.Is(err, storage.ErrUnavailable) {
		return nil
	}
	return err
}

// ReadRange is like [Log.ReadRange], but reads from one readable part of a corrupt log.
func (p *Piece) ReadRange(q RangeQuery) (s EntryRange, ok bool, err error) {
	if s, ok, err = p.log.ReadRange(q); ok && p.baseTermUnknown && s.Entries[0].Index == p.First() {
		s.PrevTerm = 0
	}
	return s, ok, err
}

// Check returns ErrBadRange unless s ends with the entry at index last, and belongs to the log that contains
// the requester's anchor a, by the rules at [Anchor]. last is a.Index or a.Index-1. Check validates all indexes
// and terms, but has to trust the entries' data.
func (s *EntryRange) Check(a Anchor, last uint64) error {
	wrong := func(what string) error { return fmt.Errorf("%w: %s", ErrBadRange, what) }
	n := len(s.Entries)
	switch {
	case n == 0 || (s.Anchor.Index != a.Index && s.Anchor.Index != last) || s.Entries[n-1].Index != last:
		return wrong(fmt.Sprintf("got %d entries anchored at entry %d, want entries up to %d anchored at entry %d",
			n, s.Anchor.Index, last, a.Index))
	case last == s.Anchor.Index && s.Entries[n-1].Term != s.Anchor.Term:
		return wrong(fmt.Sprintf("entry %d has two terms", last))
	case s.Anchor != a && s.Entries[n-1].Term != a.Term:
		return wrong(fmt.Sprintf("they end with entry %d of term %d and are anchored at entry %d of term %d, "+
			"but the local entry %d has term %d, so they may be from another log",
			last, s.Entries[n-1].Term, s.Anchor.Index, s.Anchor.Term, a.Index, a.Term))
	}
	term := s.PrevTerm
	for i := range s.Entries {
		e := &s.Entries[i]
		if e.Index == 0 || e.Index != s.Entries[0].Index+uint64(i) || e.Term == 0 || e.Term < term || e.Term > s.Anchor.Term {
			return wrong(fmt.Sprintf("entry %d of term %d after one of term %d", e.Index, e.Term, term))
		}
		term = e.Term
	}
	if s.Entries[0].Index == 1 && s.PrevTerm != 0 {
		return wrong("they claim an entry before index 1")
	}
	return nil
}

// AppendTo appends the encoding of s to dst. docs/format/peer.md describes it.
func (s *EntryRange) AppendTo(dst []byte) []byte {
	first := uint64(0)
	if len(s.Entries) > 0 {
		first = s.Entries[0].Index
	}
	for _, v := range []uint64{s.Anchor.Index, s.Anchor.Term, s.PrevTerm, first, uint64(len(s.Entries))} {
		dst = binary.AppendUvarint(dst, v)
	}
	for i := range s.Entries {
		e := &s.Entries[i]
		dst = append(binary.AppendUvarint(dst, e.Term), e.Type)
		dst = append(binary.AppendUvarint(dst, uint64(len(e.Data))), e.Data...)
	}
	return dst
}

// DecodeEntryRange decodes the untrusted output of AppendTo, or returns ErrBadRange. The entries' data shares
// memory with b.
func DecodeEntryRange(b []byte) (s EntryRange, err error) {
	r := varint.NewReader(b, ErrBadRange)
	s.Anchor.Index = r.Uint()
	s.Anchor.Term = r.Uint()
	s.PrevTerm = r.Uint()
	first := r.UintUpTo(1<<63 - 1)
	for n, i := r.UintUpTo(1<<20), uint64(0); i < n && r.Err() == nil; i++ {
		s.Entries = append(s.Entries, Entry{Index: first + i, Term: r.Uint(), Type: r.Byte(), Data: r.Bytes()})
	}
	if r.End() != nil || len(b) > MaxRangeBytes {
		return EntryRange{}, fmt.Errorf("%w: %d bytes that aren't a list of entries", ErrBadRange, len(b))
	}
	return s, nil
}
