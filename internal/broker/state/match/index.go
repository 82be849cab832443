package match

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/message/selector"
)

// An entry of an Index is 20 bits of a message's hash, followed by the low 12 bits of its sequence number. So one
// message in a million is a false candidate.
const (
	segmentBits = 12
	segmentSize = 1 << segmentBits
	placeMask   = segmentSize - 1
)

// The memory costs in bytes. An entry counts twice, because its segment may be half empty.
const (
	indexCost   = 1024
	segmentCost = 96
	entryCost   = 8
)

// Index holds the sequence numbers of messages by their values of some fields, in about 4 bytes each.
type Index struct {
	fields   string
	reader   *selector.Fields
	segments []segment // sorted by first; none is empty
	size     int
}

// segment holds the entries of segmentSize consecutive sequence numbers.
type segment struct {
	first   uint64
	entries []uint32 // sorted
}

// NewIndex returns an empty index for the keys that have the same fields as key, which must not be zero.
func NewIndex(key Key) *Index { return &Index{fields: key.Fields, reader: key.reader()} }

// DecodeIndex is like NewIndex, for a stored result of Index.Fields. Errors wrap selector.ErrForm.
func DecodeIndex(fields string) (*Index, error) {
	reader, err := selector.DecodeFields(fields)
	if err != nil {
		return nil, err
	}
	return &Index{fields: fields, reader: reader}, nil
}

// Fields returns the Key.Fields that the index serves.
func (x *Index) Fields() string { return x.fields }

// Cost returns the bytes that the index counts against the memory budget.
func (x *Index) Cost() uint64 {
	return uint64(indexCost + len(x.fields) + len(x.segments)*segmentCost + x.size*entryCost)
}

// Add inserts a message that is not in the index, unless it lacks one of the fields.
func (x *Index) Add(seq uint64, m *selector.Message) {
	hash, ok := hashOf(x.reader, m)
	if !ok {
		return
	}
	at, found := x.segmentOf(seq)
	if !found {
		x.segments = slices.Insert(x.segments, at, segment{first: seq &^ placeMask})
	}
	s := &x.segments[at]
	if len(s.entries) == cap(s.entries) {
		s.resize()
	}
	i, _ := slices.BinarySearch(s.entries, entry(hash, seq))
	s.entries = slices.Insert(s.entries, i, entry(hash, seq))
	x.size++
}

// Remove undoes an Add with the same arguments.
func (x *Index) Remove(seq uint64, m *selector.Message) {
	hash, ok := hashOf(x.reader, m)
	if !ok {
		return
	}
	at, _ := x.segmentOf(seq)
	s := &x.segments[at]
	i, found := slices.BinarySearch(s.entries, entry(hash, seq))
	if !found {
		panic("match: the message to remove is not in the index")
	}
	s.entries = slices.Delete(s.entries, i, i+1)
	x.size--
	switch {
	case len(s.entries) == 0:
		x.segments = slices.Delete(x.segments, at, at+1)
	case cap(s.entries) > 2*len(s.entries)+8:
		s.resize()
	}
}

// Next returns the lowest number in [from, to) whose message may have one of Key.Hashes, or to if there is none.
// missed counts the binary searches beside the one that found it. Each hash takes one for every 4,096 numbers.
func (x *Index) Next(hashes []uint64, from, to uint64) (seq uint64, missed int) {
	at, _ := x.segmentOf(from)
	for _, s := range x.segments[at:] {
		if s.first >= to {
			break
		}
		missed += len(hashes)
		if place := s.lowest(hashes, max(from, s.first)); place < segmentSize {
			return min(s.first|uint64(place), to), missed - 1
		}
	}
	return to, missed
}

// lowest returns the place in s of the first number from from on that has one of the hashes, or segmentSize.
func (s *segment) lowest(hashes []uint64, from uint64) uint32 {
	place := uint32(segmentSize)
	for _, hash := range hashes {
		want := entry(hash, from)
		if i, _ := slices.BinarySearch(s.entries, want); i < len(s.entries) && s.entries[i] <= want|placeMask {
			place = min(place, s.entries[i]&placeMask)
		}
	}
	return place
}

func entry(hash, seq uint64) uint32 { return uint32(hash<<segmentBits | seq&placeMask) }

func (x *Index) segmentOf(seq uint64) (at int, found bool) {
	return slices.BinarySearchFunc(x.segments, seq&^placeMask,
		func(s segment, first uint64) int { return cmp.Compare(s.first, first) })
}

// resize leaves room for a quarter more entries. append would waste more, even in a full segment.
func (s *segment) resize() {
	n := len(s.entries)
	s.entries = append(make([]uint32, 0, min(n+n/4+4, segmentSize)), s.entries...)
}
