package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/varint"
)

// markBytes is the length of the mark that begins every reference.
const markBytes = 8

// marker tells references from ordinary values. A state gets one with its first reference and never changes it.
type marker struct {
	// mark is random, so that no client can send a message body that passes for a reference.
	mark [markBytes]byte
	// prefixes begin the keys that may hold references, in ascending order.
	prefixes [][]byte
}

// hasAnyPrefix reports whether key begins with one of the prefixes.
func hasAnyPrefix(key []byte, prefixes [][]byte) bool {
	for _, prefix := range prefixes {
		if bytes.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

// reference points to bytes in a value file: a value, or a piece of one that came in several entries.
type reference struct {
	file           uint64
	offset, length uint32
	crc            uint32 // checksum of the referenced bytes
	// index is the log entry that contains the value, at entryOffset. With these a repair can take the value from
	// another node's log. index is 0 if no such entry is known.
	index       uint64
	entryOffset uint32
}

// end returns the offset in the file at which the value ends.
func (r *reference) end() int64 { return int64(r.offset) + int64(r.length) }

// matches reports whether value is the one that r refers to.
func (r *reference) matches(value []byte) bool { return crc32.Checksum(value, castagnoli) == r.crc }

// extent is a piece of a value that is stored as references. Its bytes are in a value file, or are literal if the
// reference's file is 0.
type extent struct {
	reference
	literal []byte
}

// size returns the length of the piece.
func (e *extent) size() int { return int(e.length) + len(e.literal) }

// encode appends the stored form of a value to dst. A value without references is stored as it is.
func (m *marker) encode(dst []byte, extents []extent) []byte {
	plain := !slices.ContainsFunc(extents, func(e extent) bool { return e.file != 0 })
	if !plain {
		dst = append(dst, m.mark[:]...)
	}
	for i := range extents {
		switch e := &extents[i]; {
		case plain:
			dst = append(dst, e.literal...)
		case e.file == 0:
			dst = append(binary.AppendUvarint(append(dst, 0), uint64(len(e.literal))), e.literal...)
		default:
			for _, n := range [...]uint64{e.file, uint64(e.offset), uint64(e.length), e.index, uint64(e.entryOffset)} {
				dst = binary.AppendUvarint(dst, n)
			}
			dst = binary.LittleEndian.AppendUint32(dst, e.crc)
		}
	}
	return dst
}

// errBadReference means that a value starts with the mark of a reference, but is malformed.
var errBadReference = errors.New("a reference to a value file can't be decoded")

// marks reports whether what is stored under key is a list of extents. It is false if m is nil.
func (m *marker) marks(key, stored []byte) bool {
	return m != nil && len(stored) >= markBytes && [markBytes]byte(stored) == m.mark && hasAnyPrefix(key, m.prefixes)
}

// decodeExtents appends the extents of a stored value that has the mark to dst. Literals share memory with stored.
func decodeExtents(dst []extent, stored []byte) ([]extent, error) {
	for in := varint.NewReader(stored[markBytes:], errBadReference); in.Len() > 0; {
		var e extent
		if e.file = in.Uint(); e.file == 0 {
			e.literal = in.Take(int(in.UintUpTo(math.MaxInt32)))
		} else {
			e.offset, e.length = uint32(in.UintUpTo(math.MaxInt32)), uint32(in.UintUpTo(math.MaxInt32))
			e.index, e.entryOffset = in.Uint(), uint32(in.UintUpTo(math.MaxInt32))
			e.crc = in.LittleEndian32()
		}
		if in.Err() != nil {
			return dst, errBadReference
		}
		dst = append(dst, e)
	}
	return dst, nil
}

// markerKey returns the internal key under which a group's marker is stored.
func markerKey(group uint16) []byte { return []byte{0xFF, 0xFF, 'v', byte(group >> 8), byte(group)} }

// stored returns the value for markerKey.
func (m *marker) stored() []byte {
	value := bytes.Clone(m.mark[:])
	for _, prefix := range m.prefixes {
		value = append(append(value, byte(len(prefix))), prefix...)
	}
	return value
}

// errBadMarker means that the value of markerKey is malformed.
var errBadMarker = errors.New("the mark of references can't be decoded")

func decodeMarker(stored []byte) (*marker, error) {
	if len(stored) <= markBytes {
		return nil, errBadMarker
	}
	m := &marker{mark: [markBytes]byte(stored)}
	for rest := stored[markBytes:]; len(rest) > 0; {
		end := 1 + int(rest[0])
		if end == 1 || end > len(rest) {
			return nil, errBadMarker
		}
		m.prefixes, rest = append(m.prefixes, bytes.Clone(rest[1:end])), rest[end:]
	}
	return m, nil
}

// scan selects the references that eachReference visits. The zero value selects all that Pebble has.
type scan struct {
	from    []byte // the first key
	durable bool   // skip the memtables, and see only flushed data
}

// eachReference calls fn with references in key order, until fn returns false. A key may have several. key is borrowed
// for the call. Changes that are still in the buffer are not seen.
//
// It sees one state for all prefixes, because a reference can pass from a key under one to a key under another.
func (s *State) eachReference(sc scan, fn func(key []byte, r *reference) bool) error {
	m := s.values.marker.Load()
	if m == nil {
		return nil
	}
	var spans []keyRange
	for _, prefix := range m.prefixes {
		from, to := slices.MaxFunc([][]byte{prefix, sc.from}, bytes.Compare), prefixEnd(prefix)
		if bytes.Compare(from, to) < 0 {
			spans = append(spans, keyRange{from, to})
		}
	}
	var extents []extent
	var bad error
	err := s.eachStored(spans, sc.durable, func(key, stored []byte) bool {
		if !m.marks(key, stored) {
			return true
		}
		if extents, bad = decodeExtents(extents[:0], stored); bad != nil {
			return false
		}
		for i := range extents {
			if extents[i].file != 0 && !fn(key, &extents[i].reference) {
				return false
			}
		}
		return true
	})
	if bad != nil {
		return s.readError(bad)
	}
	return err
}

// valueError describes a value that can't be read. It counts as corruption of the log, because the log's entries can
// repair it.
func valueError(path string, offset int64, err error) error {
	return storage.WithLoss(storage.LostLog, fmt.Errorf("%w: value file %s at offset %d: %w; "+
		"the node must not serve from it", storage.ErrCorrupt, path, offset, err))
}
