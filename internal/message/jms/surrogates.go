package jms

import (
	"encoding/binary"
	"hash/crc32"
	"unicode/utf8"
)

// annotationSurrogates records the unpaired surrogates that were stored as U+FFFD. Both have three bytes, so
// they can be restored in place. The value is a binary: the CRC-32 of the message's content, which is its
// application properties and body, and then each surrogate's offset in the content (4 bytes) and its last two
// bytes. The checksum invalidates the record if a client changes the content and forwards the annotation.
const annotationSurrogates = "x-opt-oncemq-surrogates"

const (
	checksumSize  = 4
	surrogateSize = 6
)

// repair appends text as valid UTF-8, and records the surrogates that it replaces.
func (w *contentWriter) repair(text []byte) {
	for len(text) > 0 {
		if startsWithSurrogate(text) {
			w.surrogates = binary.BigEndian.AppendUint32(w.surrogates, uint32(len(w.buf)-w.start))
			w.surrogates = append(w.surrogates, text[1], text[2])
		}
		r, size := decodeRune(text)
		w.buf, text = utf8.AppendRune(w.buf, r), text[size:]
	}
}

// surrogateRecord returns the value of the annotation for the content that has been written.
func (w *contentWriter) surrogateRecord() []byte {
	return append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(w.buf[w.start:])), w.surrogates...)
}

// recordMatches reports whether the value of the annotation belongs to content.
func recordMatches(record, content []byte) bool {
	return len(record) > checksumSize && binary.BigEndian.Uint32(record) == crc32.ChecksumIEEE(content)
}

// restoreSurrogates changes content in place. A client can forge the record, so each entry is checked.
func restoreSurrogates(record, content []byte) {
	for rest := record[checksumSize:]; len(rest) >= surrogateSize; rest = rest[surrogateSize:] {
		at, original := uint64(binary.BigEndian.Uint32(rest)), []byte{0xed, rest[4], rest[5]}
		if at < uint64(len(content)) && hasPrefix(content[at:], "\ufffd") && startsWithSurrogate(original) {
			copy(content[at:], original)
		}
	}
}
