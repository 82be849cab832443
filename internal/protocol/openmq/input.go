package openmq

import (
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// readPrimitive reads a value of a fixed width. It returns the zero value if bytes are missing.
func readPrimitive(in *wire.Reader, k jms.Kind) jms.Value {
	if b := in.Take(k.Width()); !in.Failed() {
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
