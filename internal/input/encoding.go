package input

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"
)

// ErrEncoding is wrapped by errors about bytes that are not text.
var ErrEncoding = errors.New("not UTF-8")

// byteOrderMark is U+FEFF in UTF-8.
const byteOrderMark = "\xef\xbb\xbf"

// checkText refuses a line that is not text. The error wraps ErrEncoding and does not repeat the line.
func checkText(line []byte) error {
	if bytes.IndexByte(line, 0) >= 0 {
		return fmt.Errorf("%w text: it has zero bytes, so it is binary or in another encoding; save the file as UTF-8",
			ErrEncoding)
	}
	if bytes.IndexByte(line, '\r') >= 0 {
		return fmt.Errorf("%w text: it has a CR without an LF; save the file with LF or CRLF line endings", ErrEncoding)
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
