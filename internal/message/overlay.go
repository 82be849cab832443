package message

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// MaxOverlay limits an overlay in bytes. An overlay is an encoded map that is merged over a message's annotations when
// the message is delivered. It holds the annotations of modified outcomes and the history of a dead letter.
const MaxOverlay = 4 << 10

// ViaAnnotation is the message annotation that lists, as text, the addresses that a message with a duplicate ID has
// been in. The broker sets it on delivery. If the message is sent back with it, those addresses store it again.
const ViaAnnotation = "x-opt-oncemq-via"

// MergeOverlay returns the entries of under whose keys are not in over, followed by the entries of over. Keys are
// compared by their encoding. A malformed map counts as empty, and if over is empty the result is under itself. If the
// entries would exceed MaxOverlay, only those of over are kept.
func MergeOverlay(under, over []byte) []byte {
	added, count, exact := Encoded(over).entries()
	if !exact || count == 0 {
		return under
	}
	var merged MapBuilder
	old, _, _ := Encoded(under).entries()
	for key, value := old.NextPair(); key != nil; key, value = old.NextPair() {
		if !hasKey(added, key) {
			merged.entries = append(append(merged.entries, key...), value...)
			merged.count += 2
		}
	}
	if len(merged.entries)+len(added.left) > MaxOverlay {
		merged = MapBuilder{}
	}
	merged.entries = append(merged.entries, added.left...)
	merged.count += count
	return merged.Bytes()
}

func hasKey(entries Cursor, want Encoded) bool {
	for key, _ := entries.NextPair(); key != nil; key, _ = entries.NextPair() {
		if bytes.Equal(key, want) {
			return true
		}
	}
	return false
}

// MapBuilder encodes a map for the replicated state. Unlike AppendValue, it gives each type one fixed encoding and does
// not repair text. These bytes are stored and hashed, so they must never change. Keys and other symbols must be shorter
// than 256 bytes. The zero MapBuilder is an empty map.
type MapBuilder struct {
	entries []byte
	count   int // of keys and values
}

// MapWithout returns a builder with the entries of an encoded map, except the one with the given name.
func MapWithout(encoded Encoded, name string) MapBuilder {
	return MapWhere(encoded, func(key []byte) bool { return string(key) != name })
}

// MapWhere returns a builder with those entries of an encoded map whose names keep accepts.
func MapWhere(encoded Encoded, keep func(name []byte) bool) (m MapBuilder) {
	entries := encoded.Entries()
	for key, value := entries.NextPair(); key != nil; key, value = entries.NextPair() {
		if keep(key.Name()) {
			m.entries = append(append(m.entries, key...), value...)
			m.count += 2
		}
	}
	return m
}

// Grow makes space for n more bytes of entries.
func (m *MapBuilder) Grow(n int) { m.entries = slices.Grow(m.entries, n) }

// key counts a new entry and returns the entries with its key appended.
func (m *MapBuilder) key(name string) []byte {
	m.count += 2
	return appendSized(m.entries, CodeSymbol8, name)
}

// Symbol adds a symbol.
func (m *MapBuilder) Symbol(key, v string) { m.entries = appendSized(m.key(key), CodeSymbol8, v) }

// Text adds a string.
func (m *MapBuilder) Text(key, v string) {
	m.entries = append(binary.BigEndian.AppendUint32(append(m.key(key), CodeString32), uint32(len(v))), v...)
}

// Uint adds a uint.
func (m *MapBuilder) Uint(key string, v uint32) {
	m.entries = binary.BigEndian.AppendUint32(append(m.key(key), CodeUint), v)
}

// Ulong adds a ulong.
func (m *MapBuilder) Ulong(key string, v uint64) { m.add64(key, CodeUlong, v) }

// Long adds a long.
func (m *MapBuilder) Long(key string, v int64) { m.add64(key, CodeLong, uint64(v)) }

// Timestamp adds a timestamp, in milliseconds since 1970.
func (m *MapBuilder) Timestamp(key string, v int64) { m.add64(key, CodeTimestamp, uint64(v)) }

func (m *MapBuilder) add64(key string, code byte, v uint64) {
	m.entries = binary.BigEndian.AppendUint64(append(m.key(key), code), v)
}

// List adds a list of count items that are already encoded.
func (m *MapBuilder) List(key string, items []byte, count int) {
	m.entries = appendCompound32(m.key(key), CodeList32, items, count)
}

// Encoded adds a value that is already encoded.
func (m *MapBuilder) Encoded(key string, v Encoded) { m.entries = append(m.key(key), v...) }

// Len returns the number of entries.
func (m *MapBuilder) Len() int { return m.count / 2 }

// Bytes returns the encoded map in a new slice.
func (m *MapBuilder) Bytes() []byte {
	return appendCompound32(make([]byte, 0, len(m.entries)+9), CodeMap32, m.entries, m.count)
}

func appendCompound32(dst []byte, code byte, elements []byte, count int) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, code), uint32(len(elements)+4))
	return append(binary.BigEndian.AppendUint32(dst, uint32(count)), elements...)
}
