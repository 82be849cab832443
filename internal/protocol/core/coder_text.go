package core

import (
	"bytes"
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// The protocol has two kinds of string. A "name" is Artemis's SimpleString: a length in bytes and little-endian UTF-16.
// A "text" is a count of UTF-16 units, followed by one of three encodings that depends on the count.

const (
	// A text with fewer than shortTextUnits is big-endian UTF-16.
	shortTextUnits = 9
	// A text with fewer than longTextUnits is Java's modified UTF-8. Longer ones are a name.
	longTextUnits = 4095
	// maxCachedName is the size in bytes of the longest encoded name that a coder remembers.
	maxCachedName = 1024
)

func (c *coder) name(v *string) {
	if !c.reading {
		c.out = appendName(c.out, []byte(*v))
		return
	}
	encoded := c.encodedName()
	if bytes.Equal(encoded, c.lastNameEncoded) {
		*v = c.lastName
		return
	}
	var buf [128]byte
	*v = string(jms.AppendFromUTF16LE(buf[:0], encoded))
	if len(encoded) <= maxCachedName {
		c.lastName, c.lastNameEncoded = *v, append(c.lastNameEncoded[:0], encoded...)
	}
}

// encodedName consumes a name and returns its UTF-16.
func (c *coder) encodedName() []byte {
	encoded := c.Sized(4)
	if len(encoded)%2 != 0 {
		c.Fail("a string has an odd number of bytes")
		return nil
	}
	return encoded
}

// nullableName treats the empty string as null.
func (c *coder) nullableName(v *string) {
	if c.present(*v != "") {
		c.name(v)
	}
}

func appendName(dst, text []byte) []byte {
	start := len(dst)
	dst = jms.AppendUTF16LE(append(dst, 0, 0, 0, 0), text)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst
}

func (c *coder) text(v *string) {
	if c.reading {
		*v = string(c.readText(nil))
	} else {
		c.out = appendText(c.out, []byte(*v))
	}
}

// nullableText treats the empty string as null.
func (c *coder) nullableText(v *string) {
	if c.present(*v != "") {
		c.text(v)
	}
}

// readText consumes a text and appends it to dst.
func (c *coder) readText(dst []byte) []byte {
	switch units := int(int32(c.Number(4))); {
	case units < shortTextUnits:
		return jms.AppendFromUTF16BE(dst, c.Take(2*units))
	case units < longTextUnits:
		decoded, ok := jms.AppendFromModifiedUTF8(dst, c.Take(int(c.Number(2))))
		if !ok {
			c.Fail("a string is not valid UTF-8")
			return dst
		}
		return decoded
	default:
		return jms.AppendFromUTF16LE(dst, c.encodedName())
	}
}

func appendText(dst, text []byte) []byte {
	units := jms.UTF16Len(text)
	dst = binary.BigEndian.AppendUint32(dst, uint32(units))
	switch {
	case units < shortTextUnits:
		return jms.AppendUTF16BE(dst, text)
	case units < longTextUnits:
		return jms.AppendModifiedUTF8(binary.BigEndian.AppendUint16(dst, uint16(jms.ModifiedUTF8Len(text))), text)
	default:
		return appendName(dst, text)
	}
}
