package message

import "encoding/binary"

// Encoded is one encoded value, including its constructor. It aliases the bytes that it was found in, and is
// nil for a missing value. The replicated state reads messages through these methods, so their results must
// never change.
type Encoded []byte

// IsNull reports whether v is the value null.
func (v Encoded) IsNull() bool { return len(v) > 0 && v[0] == CodeNull }

// Text returns the content of a string, symbol or binary, and reports false for any other type.
func (v Encoded) Text() (text []byte, ok bool) {
	switch {
	case len(v) >= 2 && (v[0] == CodeString8 || v[0] == CodeSymbol8 || v[0] == CodeBinary8):
		return v[2:], true
	case len(v) >= 5 && (v[0] == CodeString32 || v[0] == CodeSymbol32 || v[0] == CodeBinary32):
		return v[5:], true
	}
	return nil, false
}

// Name returns the content of a string or symbol, or nil for any other type.
func (v Encoded) Name() []byte {
	if text, ok := v.Text(); ok && typeOfCode[v[0]] != TypeBinary {
		return text
	}
	return nil
}

// Uint returns the value of a uint, or 0 for any other type.
func (v Encoded) Uint() uint32 {
	switch {
	case len(v) == 2 && v[0] == CodeUint8:
		return uint32(v[1])
	case len(v) == 5 && v[0] == CodeUint:
		return binary.BigEndian.Uint32(v[1:])
	}
	return 0
}

// Integer returns the value of a timestamp, or of an integer of 1, 4 or 8 bytes. It returns 0 for any other type, and
// for a value of 8 bytes whose highest bit is set.
func (v Encoded) Integer() int64 {
	switch {
	case len(v) == 2 && (v[0] == CodeUint8 || v[0] == CodeUlong8 || v[0] == CodeUbyte):
		return int64(v[1])
	case len(v) == 2 && (v[0] == CodeInt8 || v[0] == CodeLong8 || v[0] == CodeByte):
		return int64(int8(v[1]))
	case len(v) == 5 && v[0] == CodeUint:
		return int64(binary.BigEndian.Uint32(v[1:]))
	case len(v) == 5 && v[0] == CodeInt:
		return int64(int32(binary.BigEndian.Uint32(v[1:])))
	case len(v) == 9 && (v[0] == CodeUlong || v[0] == CodeLong || v[0] == CodeTimestamp):
		return max(0, int64(binary.BigEndian.Uint64(v[1:])))
	}
	return 0
}

// Bits64 returns the 8 bytes after the constructor as a number, whatever the type. It reports false if v has another
// length.
func (v Encoded) Bits64() (bits uint64, ok bool) {
	if len(v) != 9 {
		return 0, false
	}
	return binary.BigEndian.Uint64(v[1:]), true
}

// AppendCanonical appends v in a form that does not depend on its width: one constructor for its kind, and its content.
// The result is for comparing and hashing, and is not valid AMQP. v must not be nil.
func (v Encoded) AppendCanonical(dst []byte) []byte {
	var n uint64
	switch typeOfCode[v[0]] {
	case TypeString, TypeSymbol:
		return append(append(dst, CodeString8), v.Name()...)
	case TypeBinary:
		text, _ := v.Text()
		return append(append(dst, CodeBinary8), text...)
	case TypeBoolean:
		if v[0] == CodeBoolean {
			return appendBool(dst, v[1] != 0)
		}
		return append(dst, v...)
	case TypeByte, TypeShort, TypeInt, TypeLong:
		if v[1] >= 0x80 {
			n = 1<<64 - 1
		}
	case TypeUbyte, TypeUshort, TypeUint, TypeUlong:
	default:
		return append(dst, v...)
	}
	dst = append(dst, CodeUlong|byte(n&1)) // CodeLong if it is negative
	for _, b := range v[1:] {
		n = n<<8 | uint64(b)
	}
	return binary.BigEndian.AppendUint64(dst, n)
}

// List32 returns the items of a list in the encoding that MapBuilder.List writes, and the count that it declares. For
// any other value, including a list in a shorter encoding, the Cursor is empty.
func (v Encoded) List32() (items Cursor, count int) {
	if len(v) == 0 || v[0] != CodeList32 {
		return Cursor{}, 0
	}
	items, n := elements(v, CodeList8)
	return items, int(n)
}

// UncheckedEntries returns the keys and values of a map, ignoring its size and count. The Cursor is empty if v is not a
// map.
func (v Encoded) UncheckedEntries() Cursor {
	entries, _ := elements(v, CodeMap8)
	return entries
}

// Entries returns the keys and values of a map. The Cursor is empty if v is not a map, if its size or count is wrong,
// or if the count is above 4,096.
func (v Encoded) Entries() Cursor {
	entries, _, exact := v.entries()
	if !exact {
		return Cursor{}
	}
	return entries
}

// maxEntryCount is the largest number of keys and values that a checked map can have.
const maxEntryCount = 4 << 10

// entries is like Entries, but also returns the count, and accepts bytes after the counted values. exact reports that
// there are none.
func (v Encoded) entries() (entries Cursor, count int, exact bool) {
	all, n := elements(v, CodeMap8)
	if all.left == nil || valueSize(v, 1) != len(v) || n%2 != 0 || n > maxEntryCount {
		return Cursor{}, 0, false
	}
	c := all
	for range n {
		if c.NextEncoded() == nil {
			return Cursor{}, 0, false
		}
	}
	return Cursor{all.left[:len(all.left)-len(c.left)]}, int(n), len(c.left) == 0
}

// Lookup returns the first value of a map whose key is the given string or symbol, or nil. It checks the map as Entries
// does, but ignores bytes after the counted values.
func (v Encoded) Lookup(name string) Encoded {
	entries, _, _ := v.entries()
	return entries.find(name)
}

func (c *Cursor) find(name string) Encoded {
	for {
		if key, value := c.NextPair(); key == nil || string(key.Name()) == name {
			return value
		}
	}
}
