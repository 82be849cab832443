package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oncemq/oncemq/internal/storage"
)

// markBytes is the length of the mark that begins every reference.
const markBytes = 8

// marker tells references from ordinary values. A state gets one with its first reference and never changes it.
type marker struct {
	// mark is random, so that no client can send a message body that passes for a reference.
	mark [markBytes]byte
	// prefix begins every key that may hold a reference.
	prefix []byte
}

// reference is stored in place of a value whose bytes are in a value file.
type reference struct {
	file           uint64
	offset, length uint32
	crc            uint32 // of the value
	// index is the log entry that contains the value, at entryOffset. With these a repair can take the value from
	// another node's log.
	index       uint64
	entryOffset uint32
}

// end is the offset in the file at which the value ends.
func (r *reference) end() int64 { return int64(r.offset) + int64(r.length) }

// matches reports whether value is the one that r refers to.
func (r *reference) matches(value []byte) bool { return crc32.Checksum(value, castagnoli) == r.crc }

// encode appends the stored form of r to dst.
func (m *marker) encode(dst []byte, r *reference) []byte {
	dst = binary.LittleEndian.AppendUint32(append(dst, m.mark[:]...), r.crc)
	for _, n := range [...]uint64{r.file, uint64(r.offset), uint64(r.length), r.index, uint64(r.entryOffset)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// errBadReference means that a value has the mark of a reference but not its form.
var errBadReference = errors.New("a reference to a value file can't be decoded")

// decode reads the stored value of a key. ok is false for an ordinary value, and always if m is nil.
func (m *marker) decode(key, stored []byte) (r reference, ok bool, err error) {
	if m == nil || !bytes.HasPrefix(stored, m.mark[:]) || !bytes.HasPrefix(key, m.prefix) {
		return r, false, nil
	}
	rest := stored[markBytes:]
	if len(rest) < 4 {
		return r, false, errBadReference
	}
	r.crc, rest = binary.LittleEndian.Uint32(rest), rest[4:]
	var fields [5]uint64
	for i := range fields {
		var n int
		if fields[i], n = binary.Uvarint(rest); n <= 0 {
			return r, false, errBadReference
		}
		rest = rest[n:]
	}
	if len(rest) > 0 || max(fields[1], fields[2], fields[4]) > math.MaxInt32 {
		return r, false, errBadReference
	}
	r.file, r.index = fields[0], fields[3]
	r.offset, r.length, r.entryOffset = uint32(fields[1]), uint32(fields[2]), uint32(fields[4])
	return r, true, nil
}

// markerKey is the store's own key for the marker of a group.
func markerKey(group uint16) []byte { return []byte{0xFF, 0xFF, 'v', byte(group >> 8), byte(group)} }

// readMarker returns the marker of a database, or nil if it has never held a reference.
func readMarker(db *pebble.DB, group uint16) (*marker, error) {
	stored, closer, err := db.Get(markerKey(group))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var m *marker
	if len(stored) > markBytes {
		m = &marker{mark: [markBytes]byte(stored), prefix: bytes.Clone(stored[markBytes:])}
	} else {
		err = fmt.Errorf("the mark of references has %d bytes", len(stored))
	}
	return m, errors.Join(err, closer.Close())
}

// scan selects the references that eachReference visits. The zero value selects all that Pebble has.
type scan struct {
	from    []byte // the first key
	durable bool   // leave the memtables out
}

// eachReference calls fn with references in key order, until fn returns false. key is borrowed for the call. Changes
// that are still in the buffer are not seen.
func (s *State) eachReference(sc scan, fn func(key []byte, r *reference) bool) error {
	m := s.values.marker.Load()
	if m == nil {
		return nil
	}
	if sc.from == nil {
		sc.from = m.prefix
	}
	it, err := s.db.NewIter(&pebble.IterOptions{
		LowerBound: sc.from, UpperBound: prefixEnd(m.prefix), OnlyReadGuaranteedDurable: sc.durable,
	})
	if err != nil {
		return s.readError(err)
	}
	var r reference
	for more := it.First(); more; more = it.Next() {
		var ok bool
		if r, ok, err = m.decode(it.Key(), it.Value()); err != nil || ok && !fn(it.Key(), &r) {
			break
		}
	}
	if err = errors.Join(err, it.Error(), it.Close()); err != nil {
		return s.readError(err)
	}
	return nil
}

// valueError describes a value that can't be read. It counts as corruption of the log, because the log's entries can
// repair it.
func valueError(path string, offset int64, err error) error {
	return storage.Damaged(storage.LostLog, fmt.Errorf("%w: value file %s at offset %d: %w; "+
		"the node must not serve from it", storage.ErrCorrupt, path, offset, err))
}
