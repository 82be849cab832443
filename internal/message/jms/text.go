package jms

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// decodeRune is utf8.DecodeRune for WTF-8.
func decodeRune(text []byte) (r rune, size int) {
	if startsWithSurrogate(text) {
		return 0xd000 | rune(text[1]&0x3f)<<6 | rune(text[2]&0x3f), 3
	}
	return utf8.DecodeRune(text)
}

func startsWithSurrogate(text []byte) bool {
	return len(text) >= 3 && text[0] == 0xed && text[1]&0xe0 == 0xa0 && text[2]&0xc0 == 0x80
}

// appendRune is utf8.AppendRune for WTF-8.
func appendRune(dst []byte, r rune) []byte {
	if utf16.IsSurrogate(r) {
		return append(dst, 0xed, 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f)
	}
	return utf8.AppendRune(dst, r)
}

// plainPrefix returns how many bytes at the start of text are ASCII other than NUL.
func plainPrefix(text []byte) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	n := 0
	for ; n+8 <= len(text); n += 8 {
		if word := binary.LittleEndian.Uint64(text[n:]); (word|(word-ones))&highs != 0 {
			break
		}
	}
	for n < len(text) && text[n]-1 < 0x7f {
		n++
	}
	return n
}

// AppendUTF8 appends text as valid UTF-8, with U+FFFD for each unpaired surrogate and each invalid byte.
func AppendUTF8(dst, text []byte) []byte {
	if utf8.Valid(text) {
		return append(dst, text...)
	}
	for len(text) > 0 {
		r, size := decodeRune(text)
		dst, text = utf8.AppendRune(dst, r), text[size:]
	}
	return dst
}

// AppendFromModifiedUTF8 appends the text that b encodes in Java's modified UTF-8, or in standard UTF-8. It reports
// false if b is neither.
func AppendFromModifiedUTF8(dst, b []byte) ([]byte, bool) {
	dst = slices.Grow(dst, len(b))
	for len(b) > 0 {
		r, size := decodeRune(b)
		switch {
		case len(b) >= 2 && b[0] == 0xc0 && b[1] == 0x80:
			r, size = 0, 2
		case r == utf8.RuneError && size == 1:
			return dst, false
		case utf16.IsSurrogate(r):
			low, _ := decodeRune(b[size:])
			if pair := utf16.DecodeRune(r, low); pair != utf8.RuneError {
				r, size = pair, 6
			}
		}
		dst, b = appendRune(dst, r), b[size:]
	}
	return dst, true
}

// AppendModifiedUTF8 appends text in Java's modified UTF-8, without a length. In that encoding, NUL has two bytes, and
// each half of a surrogate pair has three.
func AppendModifiedUTF8(dst, text []byte) []byte {
	for {
		n := plainPrefix(text)
		dst = append(dst, text[:n]...)
		if n == len(text) {
			return dst
		}
		r, size := decodeRune(text[n:])
		text = text[n+size:]
		switch {
		case r == 0:
			dst = append(dst, 0xc0, 0x80)
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			dst = appendRune(appendRune(dst, high), low)
		default:
			dst = appendRune(dst, r)
		}
	}
}

// ModifiedUTF8Len returns the number of bytes that AppendModifiedUTF8 appends.
func ModifiedUTF8Len(text []byte) int {
	total := 0
	for {
		n := plainPrefix(text)
		total += n
		if n == len(text) {
			return total
		}
		r, size := decodeRune(text[n:])
		text = text[n+size:]
		switch {
		case r < 0x800:
			total += 2
		case r <= 0xffff:
			total += 3
		default:
			total += 6
		}
	}
}

// UTF16Len returns the length of text as a Java string, in UTF-16 units.
func UTF16Len(text []byte) int {
	total := 0
	for {
		n := plainPrefix(text)
		total += n
		if n == len(text) {
			return total
		}
		r, size := decodeRune(text[n:])
		text = text[n+size:]
		total++
		if r > 0xffff {
			total++
		}
	}
}

// The byte orders of UTF-16, as the rotation that turns a unit into its little-endian form and back.
const (
	littleEndian = 0
	bigEndian    = 8
)

// AppendUTF16LE appends text in little-endian UTF-16, without a length.
func AppendUTF16LE(dst, text []byte) []byte { return appendUTF16(dst, text, littleEndian) }

// AppendUTF16BE appends text in big-endian UTF-16, without a length.
func AppendUTF16BE(dst, text []byte) []byte { return appendUTF16(dst, text, bigEndian) }

func appendUTF16(dst, text []byte, order int) []byte {
	dst = slices.Grow(dst, 2*len(text))
	for len(text) > 0 {
		if len(text) >= 4 {
			if word := uint64(binary.LittleEndian.Uint32(text)); word&0x80808080 == 0 { // four ASCII characters
				word = (word | word<<16) & 0x0000ffff0000ffff
				word = (word | word<<8) & 0x00ff00ff00ff00ff
				dst, text = binary.LittleEndian.AppendUint64(dst, word<<order), text[4:]
				continue
			}
		}
		r, size := decodeRune(text)
		text = text[size:]
		if r > 0xffff {
			high, low := utf16.EncodeRune(r)
			dst, r = binary.LittleEndian.AppendUint16(dst, bits.RotateLeft16(uint16(high), order)), low
		}
		dst = binary.LittleEndian.AppendUint16(dst, bits.RotateLeft16(uint16(r), order))
	}
	return dst
}

// AppendFromUTF16LE appends the text that b encodes in little-endian UTF-16. An odd last byte is ignored.
func AppendFromUTF16LE(dst, b []byte) []byte { return appendFromUTF16(dst, b, littleEndian) }

// AppendFromUTF16BE appends the text that b encodes in big-endian UTF-16. An odd last byte is ignored.
func AppendFromUTF16BE(dst, b []byte) []byte { return appendFromUTF16(dst, b, bigEndian) }

func appendFromUTF16(dst, b []byte, order int) []byte {
	dst = slices.Grow(dst, len(b)/2)
	notASCII := ^(uint64(0x007f007f007f007f) << order)
	for len(b) >= 2 {
		if len(b) >= 8 {
			if word := binary.LittleEndian.Uint64(b); word&notASCII == 0 {
				word >>= order
				word = (word | word>>8) & 0x0000ffff0000ffff
				dst, b = binary.LittleEndian.AppendUint32(dst, uint32(word|word>>16)), b[8:]
				continue
			}
		}
		r := rune(bits.RotateLeft16(binary.LittleEndian.Uint16(b), order))
		if b = b[2:]; utf16.IsSurrogate(r) && len(b) >= 2 {
			low := rune(bits.RotateLeft16(binary.LittleEndian.Uint16(b), order))
			if pair := utf16.DecodeRune(r, low); pair != utf8.RuneError {
				r, b = pair, b[2:]
			}
		}
		dst = appendRune(dst, r)
	}
	return dst
}
