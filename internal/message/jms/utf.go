package jms

import (
	"encoding/binary"
	"math"
	"unicode/utf8"
)

// maxUTF is the most bytes that a string with a length of two bytes can have.
const maxUTF = math.MaxUint16

// FitsUTF reports whether text is short enough for Java's writeUTF.
func FitsUTF(text []byte) bool { return len(text) <= maxUTF/3 || ModifiedUTF8Len(text) <= maxUTF }

// NamesFitUTF reports whether FitsUTF holds for every name.
func (f Fields) NamesFitUTF() bool {
	for i := range f {
		if !FitsUTF(f[i].Name) {
			return false
		}
	}
	return true
}

// AppendUTF appends text as Java's writeUTF does. If text is too long for that, it returns dst and false.
func AppendUTF(dst, text []byte) ([]byte, bool) {
	if !FitsUTF(text) {
		return dst, false
	}
	at := len(dst)
	dst = AppendModifiedUTF8(append(dst, 0, 0), text)
	binary.BigEndian.PutUint16(dst[at:], uint16(len(dst)-at-2))
	return dst, true
}

// AppendTruncatedUTF is like AppendUTF, but drops the end of a text that is too long.
func AppendTruncatedUTF(dst, text []byte) []byte {
	dst, ok := AppendUTF(dst, text)
	if !ok {
		dst, _ = AppendUTF(dst, Truncate(text, maxUTF/3))
	}
	return dst
}

// Truncate returns at most size bytes of text, without splitting a character.
func Truncate(text []byte, size int) []byte {
	if len(text) <= size {
		return text
	}
	for size > 0 && !utf8.RuneStart(text[size]) {
		size--
	}
	return text[:size]
}
