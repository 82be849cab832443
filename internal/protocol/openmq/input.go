package openmq

import (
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

func appendTruncatedUTF(dst []byte, text string) []byte {
	return jms.AppendTruncatedUTF(dst, []byte(text))
}

// decodeUTF returns a string in modified UTF-8 as valid UTF-8.
func decodeUTF(b []byte) (string, bool) {
	if utf8.Valid(b) {
		return string(b), true
	}
	text, ok := jms.AppendFromModifiedUTF8(nil, b)
	return string(jms.AppendUTF8(nil, text)), ok
}
