package kv

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// blockKeys is the number of keys in a block: numbered keys that differ only in their lowest six bits. A set of
// a block's keys is a bit mask.
const (
	blockKeys = 64
	allKeys   = ^uint64(0)
)

// maxNumberedKeyBytes is the limit of Numbered.KeyBytes.
const maxNumberedKeyBytes = 40

// Numbered describes a kind of key that ends in a big-endian number of 8 bytes, and tends to be written and
// deleted in the order of that number.
type Numbered struct {
	// Prefix starts these keys, and no others.
	Prefix []byte
	// KeyBytes is the length of each key, at most 40.
	KeyBytes int
}

// numbering lists the numbered keys of a state.
type numbering []Numbered

// kindOf returns the index in n of the key's kind, or -1 if the key is not numbered.
func (n numbering) kindOf(key []byte) int {
	for i := range n {
		if len(key) == n[i].KeyBytes && bytes.HasPrefix(key, n[i].Prefix) {
			return i
		}
	}
	return -1
}

// blockAround returns the block that has keys both below bound and at or above it, if there is one.
func (n numbering) blockAround(bound []byte) (id blockID, ok bool) {
	for _, kind := range n {
		if len(bound) >= kind.KeyBytes && bytes.HasPrefix(bound, kind.Prefix) {
			id, _ = blockOf(bound[:kind.KeyBytes])
			inside := id.within(bound, nil)
			return id, inside != 0 && inside != allKeys
		}
	}
	return id, false
}

// overlaps reports whether the range from <= key < to can contain numbered keys.
func (n numbering) overlaps(from, to []byte) bool {
	for _, kind := range n {
		fromBelowEnd := bytes.Compare(from, kind.Prefix) < 0 || bytes.HasPrefix(from, kind.Prefix)
		if fromBelowEnd && bytes.Compare(to, kind.Prefix) > 0 {
			return true
		}
	}
	return false
}

// blockID names a block by its first key.
type blockID struct {
	first  [maxNumberedKeyBytes]byte
	length int
}

// blockOf returns the block of a numbered key, and the key's position in it.
func blockOf(key []byte) (id blockID, at int) {
	id.length = copy(id.first[:], key)
	id.first[id.length-1] &^= blockKeys - 1
	return id, int(key[id.length-1] % blockKeys)
}

// bytes returns the block's first key. It shares memory with id.
func (id *blockID) bytes() []byte { return id.first[:id.length] }

// stem returns the part of the keys before their number.
func (id *blockID) stem() []byte { return id.first[:id.length-8] }

// number returns the number of the first key.
func (id *blockID) number() uint64 { return binary.BigEndian.Uint64(id.first[id.length-8:]) }

// appendKey appends the key at a position to dst.
func (id *blockID) appendKey(dst []byte, at int) []byte {
	dst = append(dst, id.bytes()...)
	dst[len(dst)-1] |= byte(at)
	return dst
}

// within returns the set of the block's keys with from <= key < to. A nil to means no upper bound.
func (id *blockID) within(from, to []byte) uint64 {
	if to == nil {
		return ^id.below(from)
	}
	return id.below(to) &^ id.below(from)
}

// below returns the block's keys that are less than bound.
func (id *blockID) below(bound []byte) uint64 {
	last := id.length - 1
	if len(bound) <= last || !bytes.Equal(bound[:last], id.first[:last]) {
		if bytes.Compare(id.bytes(), bound) < 0 {
			return allKeys
		}
		return 0
	}
	count := int(bound[last]) - int(id.first[last])
	if len(bound) > id.length {
		count++
	}
	return 1<<min(max(count, 0), blockKeys) - 1
}

// numberingKey returns the internal key under which a group's numbering is stored. A state may have runs only
// if it has this key.
func numberingKey(group uint16) []byte { return []byte{0xFF, 0xFF, 'n', byte(group >> 8), byte(group)} }

func (n numbering) encode() (stored []byte) {
	for _, kind := range n {
		stored = append(append(stored, byte(kind.KeyBytes), byte(len(kind.Prefix))), kind.Prefix...)
	}
	return stored
}

// errBadNumbering means that the value of numberingKey is malformed.
var errBadNumbering = errors.New("the list of numbered keys can't be decoded")

func decodeNumbering(stored []byte) (n numbering, err error) {
	for len(stored) > 0 {
		if len(stored) < 2 || len(stored) < 2+int(stored[1]) {
			return nil, errBadNumbering
		}
		keyBytes, end := int(stored[0]), 2+int(stored[1])
		if keyBytes > maxNumberedKeyBytes || keyBytes < 8+int(stored[1]) {
			return nil, errBadNumbering
		}
		n, stored = append(n, Numbered{bytes.Clone(stored[2:end]), keyBytes}), stored[end:]
	}
	return n, nil
}

// readInternal decodes the value of one of this package's own keys. It returns the zero value if the key does
// not exist.
func readInternal[T any](db *pebble.DB, key []byte, decode func([]byte) (T, error)) (value T, err error) {
	stored, closer, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return value, nil
	}
	if err != nil {
		return value, err
	}
	value, err = decode(stored)
	return value, errors.Join(err, closer.Close())
}
