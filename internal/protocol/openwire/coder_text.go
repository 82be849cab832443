package openwire

import (
	"encoding/binary"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// maxCachedName is the size in bytes of the longest name that a coder remembers.
const maxCachedName = 256

// text is a nullable string in which null differs from the empty string.
func (c *coder) text(v *[]byte) {
	switch {
	case !c.present(*v != nil):
	case c.reading:
		*v = c.readText(2)
	default:
		c.out = jms.AppendTruncatedUTF(c.out, *v)
	}
}

// string treats the empty string as null.
func (c *coder) string(v *string) {
	switch {
	case !c.present(*v != ""):
	case c.reading:
		*v = string(c.readText(2))
	default:
		c.out = jms.AppendTruncatedUTF(c.out, []byte(*v))
	}
}

// name is like string, but shares the memory of a recent equal name.
func (c *coder) name(v *string) {
	if !c.reading {
		c.string(v)
		return
	}
	var text []byte
	c.text(&text)
	for _, name := range c.names {
		if name == string(text) {
			*v = name
			return
		}
	}
	*v = string(text)
	if len(text) <= maxCachedName {
		c.names[c.nextName] = *v
		c.nextName = (c.nextName + 1) % len(c.names)
	}
}

// readText consumes a length of width bytes and a string in Java's modified UTF-8. The result may alias the input.
func (c *coder) readText(width int) []byte {
	encoded := c.Sized(width)
	if utf8.Valid(encoded) {
		return encoded
	}
	text, ok := jms.AppendFromModifiedUTF8(make([]byte, 0, len(encoded)), encoded)
	if !ok {
		c.Fail("a string is not valid UTF-8")
		return nil
	}
	return text
}

// appendLongText appends a string with a length of four bytes.
func appendLongText(dst, text []byte) []byte {
	start := len(dst)
	dst = jms.AppendModifiedUTF8(append(dst, 0, 0, 0, 0), text)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst
}
