package message

import "encoding/binary"

// scanDepth limits how deeply the descriptors of one value can nest before NextEncoded treats it as malformed.
const scanDepth = 8

// dataOf returns the bytes that follow a constructor at the start of b, including the size prefix if the type has one.
// It reports false if b is too short or the constructor has no defined width.
func dataOf(code byte, b []byte) (data []byte, ok bool) {
	var n uint64
	switch width := widthOf(code); {
	case width >= 0:
		n = uint64(width)
	case code < CodeBinary8:
		return nil, false
	case code&0x10 == 0 && len(b) >= 1: // 0xa0, 0xc0 and 0xe0 have a size of one byte
		n = 1 + uint64(b[0])
	case code&0x10 != 0 && len(b) >= 4:
		n = 4 + uint64(binary.BigEndian.Uint32(b))
	default:
		return nil, false
	}
	if n > uint64(len(b)) {
		return nil, false
	}
	return b[:n], true
}

// valueSize returns the length of the value at the start of b, or 0 if it is malformed. A depth of 1 allows no
// descriptor.
func valueSize(b []byte, depth int) int {
	if len(b) == 0 || depth == 0 {
		return 0
	}
	if b[0] != CodeDescribed {
		if data, ok := dataOf(b[0], b[1:]); ok {
			return 1 + len(data)
		}
		return 0
	}
	descriptor := valueSize(b[1:], depth-1)
	if descriptor == 0 {
		return 0
	}
	value := valueSize(b[1+descriptor:], depth-1)
	if value == 0 {
		return 0
	}
	return 1 + descriptor + value
}

// Cursor steps through encoded values by their sizes, without validating their content and without allocating. Every
// value takes at least one byte, so a wrong count cannot make a scan run longer than its input. The zero Cursor is
// empty.
//
// Next and NextEncoded differ on nested descriptors, which a valid message can contain. Selectors use the first and the
// state's other rules use the second. Replaying a log must give the same state, so neither may change.
type Cursor struct{ left []byte }

// CursorAt returns a Cursor for the values in b.
func CursorAt(b []byte) Cursor { return Cursor{b} }

// Rest returns the bytes that have not been read.
func (c *Cursor) Rest() []byte { return c.left }

// Next returns the constructor of the next value and the bytes after it, including any size prefix. For a described
// value it returns CodeDescribed and no data. A value can have any number of descriptors, but a descriptor that is
// itself described is malformed. Next reports false at the end and at a malformed value.
func (c *Cursor) Next() (code byte, data []byte, ok bool) {
	described := false
	for {
		if len(c.left) == 0 {
			return 0, nil, false
		}
		code, c.left = c.left[0], c.left[1:]
		if code != CodeDescribed {
			break
		}
		described = true
		if !c.skipDescriptor() {
			return 0, nil, false
		}
	}
	if data, ok = dataOf(code, c.left); !ok {
		return 0, nil, false
	}
	c.left = c.left[len(data):]
	if described {
		return CodeDescribed, nil, true
	}
	return code, data, true
}

func (c *Cursor) skipDescriptor() bool {
	n := valueSize(c.left, 1)
	c.left = c.left[n:]
	return n > 0
}

// NextEncoded returns the next value with its descriptors, which can be described themselves and can nest seven deep.
// At the end and at a malformed value it returns nil and does not advance.
func (c *Cursor) NextEncoded() Encoded {
	n := valueSize(c.left, scanDepth)
	if n == 0 {
		return nil
	}
	v := c.left[:n]
	c.left = c.left[n:]
	return v
}

// NextElement returns the next element of an array with that constructor, including any size prefix. At the end and at
// a malformed element it returns nil. The constructor must not be one of a type that takes no bytes.
func (c *Cursor) NextElement(code byte) []byte {
	data, _ := dataOf(code, c.left)
	c.left = c.left[len(data):]
	return data
}

// NextPair returns the next key and value of a map, as NextEncoded reads them. Both are nil if either is missing.
func (c *Cursor) NextPair() (key, value Encoded) {
	key, value = c.NextEncoded(), c.NextEncoded()
	if value == nil {
		return nil, nil
	}
	return key, value
}

// elements returns the elements of a list or map and the count that it declares. small is the constructor with sizes
// of one byte. The Cursor is empty if v has another type.
func elements(v []byte, small byte) (c Cursor, count uint32) {
	switch {
	case len(v) >= 3 && v[0] == small:
		return Cursor{v[3:]}, uint32(v[2])
	case len(v) >= 9 && v[0] == small+0x10:
		return Cursor{v[9:]}, binary.BigEndian.Uint32(v[5:])
	}
	return Cursor{}, 0
}

// ScanMap returns the keys and values of the map at the start of b, and the count that it declares. The Cursor is empty
// if b does not start with a complete map.
func ScanMap(b []byte) (c Cursor, count uint32) { return elements(b[:valueSize(b, 1)], CodeMap8) }

// ScanList is like ScanMap, but returns the items of a list.
func ScanList(b []byte) (c Cursor, count uint32) { return elements(b[:valueSize(b, 1)], CodeList8) }

// ScanMapSection is ScanMap for a section, whatever its descriptor.
func ScanMapSection(section []byte) (c Cursor, count uint32) { return scanSection(section, CodeMap8) }

// ScanListSection is like ScanMapSection, but returns the fields of a section that is a list.
func ScanListSection(section []byte) (c Cursor, count uint32) { return scanSection(section, CodeList8) }

func scanSection(section []byte, small byte) (c Cursor, count uint32) {
	if len(section) == 0 || section[0] != CodeDescribed {
		return Cursor{}, 0
	}
	c.left = section[1:]
	if !c.skipDescriptor() {
		return Cursor{}, 0
	}
	return elements(c.left[:valueSize(c.left, 1)], small)
}
