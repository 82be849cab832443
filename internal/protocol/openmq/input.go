package openmq

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// input reads big-endian values. Once bytes are missing it is short, and every read returns a zero value.
type input struct {
	rest  []byte
	short bool
}

func (in *input) take(n uint64) []byte {
	if n > uint64(len(in.rest)) {
		in.rest, in.short = nil, true
		return nil
	}
	b := in.rest[:n:n]
	in.rest = in.rest[n:]
	return b
}

// number reads an unsigned number of size bytes.
func (in *input) number(size uint64) (n uint64) {
	for _, c := range in.take(size) {
		n = n<<8 | uint64(c)
	}
	return n
}

// sized reads a length of size bytes, and then that many bytes.
func (in *input) sized(size uint64) []byte { return in.take(in.number(size)) }

// skip reads prefix if the input starts with it, and reports whether it did.
func (in *input) skip(prefix string) bool {
	if !hasPrefix(in.rest, prefix) {
		return false
	}
	in.rest = in.rest[len(prefix):]
	return true
}

func (in *input) primitive(k jms.Kind) jms.Value {
	if b := in.take(uint64(k.Width())); !in.short {
		return jms.Primitive(k, b)
	}
	return jms.Value{}
}

func hasPrefix(b []byte, prefix string) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == prefix
}

// maxUTF is the most bytes that a string with a length of two bytes can have.
const maxUTF = math.MaxUint16

// appendUTF appends text as Java's writeUTF does. If text is too long for that, it returns dst and false.
func appendUTF(dst, text []byte) ([]byte, bool) {
	if len(text) > maxUTF/3 && jms.ModifiedUTF8Len(text) > maxUTF {
		return dst, false
	}
	at := len(dst)
	dst = jms.AppendModifiedUTF8(append(dst, 0, 0), text)
	binary.BigEndian.PutUint16(dst[at:], uint16(len(dst)-at-2))
	return dst, true
}

// appendTruncatedUTF is like appendUTF, but drops the end of a text that is too long.
func appendTruncatedUTF(dst []byte, text string) []byte {
	dst, ok := appendUTF(dst, []byte(text))
	if !ok {
		dst, _ = appendUTF(dst, truncate([]byte(text), maxUTF/3))
	}
	return dst
}

// truncate returns at most size bytes of text, without splitting a character.
func truncate(text []byte, size int) []byte {
	if len(text) <= size {
		return text
	}
	for size > 0 && !utf8.RuneStart(text[size]) {
		size--
	}
	return text[:size]
}

// decodeUTF returns a string in modified UTF-8 as valid UTF-8.
func decodeUTF(b []byte) (string, bool) {
	if utf8.Valid(b) {
		return string(b), true
	}
	text, ok := jms.AppendFromModifiedUTF8(nil, b)
	return string(jms.AppendUTF8(nil, text)), ok
}
