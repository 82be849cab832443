package input

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrEncoding is wrapped by errors about bytes that are not text.
var ErrEncoding = errors.New("not UTF-8")

// byteOrderMark is U+FEFF in UTF-8.
const byteOrderMark = "\xef\xbb\xbf"

// toUTF8 returns a reader of r's text in UTF-8. It recognises UTF-16 and UTF-32 by a byte-order mark, or by the zero
// bytes around a first character in Latin-1. A byte-order mark stays in the text.
func toUTF8(r io.Reader) io.Reader {
	in := bufio.NewReader(r)
	head, _ := in.Peek(4) // an error comes again with the next read
	shape := bytes.Clone(head)
	for i, b := range shape {
		if b != 0 {
			shape[i] = 'a'
		}
	}
	begins := func(mark, ascii string) bool { return bytes.HasPrefix(head, []byte(mark)) || string(shape) == ascii }
	switch {
	case begins("\xff\xfe\x00\x00", "a\x00\x00\x00"):
		return &wideReader{in: in, order: binary.LittleEndian, width: 4}
	case begins("\x00\x00\xfe\xff", "\x00\x00\x00a"):
		return &wideReader{in: in, order: binary.BigEndian, width: 4}
	case begins("\xff\xfe", "a\x00a\x00"):
		return &wideReader{in: in, order: binary.LittleEndian, width: 2}
	case begins("\xfe\xff", "\x00a\x00a"):
		return &wideReader{in: in, order: binary.BigEndian, width: 2}
	}
	return in
}

// wideReader converts UTF-16 or UTF-32 to UTF-8. Half a character becomes a byte that is invalid in UTF-8, so that its
// line is refused. The decoders of golang.org/x/text would substitute U+FFFD, and corrupt text would be stored.
type wideReader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	width int // bytes per code unit
	out   bytes.Buffer
}

func (w *wideReader) Read(p []byte) (int, error) {
	for w.out.Len() == 0 || (w.out.Len() < len(p) && w.in.Buffered() >= utf8.UTFMax) {
		r, err := w.unit()
		if err != nil {
			return 0, err
		}
		if w.width == 2 && utf16.IsSurrogate(r) {
			if next, _ := w.in.Peek(2); len(next) == 2 {
				if pair := utf16.DecodeRune(r, rune(w.order.Uint16(next))); pair != utf8.RuneError {
					r = pair
					_, _ = w.in.Discard(2) // they are buffered
				}
			}
		}
		if utf8.ValidRune(r) {
			w.out.WriteRune(r)
		} else {
			w.out.WriteByte(0xff)
		}
	}
	return w.out.Read(p)
}

// unit returns the next code unit, or -1 if the text ends within it.
func (w *wideReader) unit() (rune, error) {
	b, err := w.in.Peek(w.width)
	_, _ = w.in.Discard(len(b)) // they are buffered, and b stays valid until the next read
	switch {
	case len(b) > 0 && errors.Is(err, io.EOF):
		return -1, nil
	case err != nil:
		return 0, err
	case w.width == 2:
		return rune(w.order.Uint16(b)), nil
	}
	return rune(w.order.Uint32(b)), nil
}

// checkText refuses a line that is not text. The error wraps ErrEncoding and does not repeat the line.
func checkText(line []byte) error {
	if bytes.IndexByte(line, 0) >= 0 {
		return fmt.Errorf("%w text: it has zero bytes, so it is binary or mixes encodings; save the file as UTF-8",
			ErrEncoding)
	}
	if utf8.Valid(line) {
		return nil
	}
	column := 1
	for {
		r, size := utf8.DecodeRune(line)
		if r == utf8.RuneError && size <= 1 {
			return fmt.Errorf("%w at column %d, perhaps Windows-1252 or Latin-1; save the file as UTF-8",
				ErrEncoding, column)
		}
		line = line[size:]
		column++
	}
}

// CheckUTF8 refuses a flag, argument or environment variable that is not UTF-8. The error wraps ErrEncoding.
func CheckUTF8(text string) error {
	if utf8.ValidString(text) {
		return nil
	}
	return fmt.Errorf("%w, perhaps Windows-1252 or Latin-1; switch the terminal or the script to UTF-8", ErrEncoding)
}
