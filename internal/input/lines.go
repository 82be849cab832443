package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Lines reads a text line by line. The text is UTF-8, or UTF-16 with a byte-order mark. A line ends with LF or CRLF.
type Lines struct {
	source  io.Reader
	scanner *bufio.Scanner // nil before the first line
	isUTF16 bool
	limit   int64
	number  uint64
}

// NewLines returns a reader of r's lines, each of which may have up to limit bytes.
func NewLines(r io.Reader, limit int64) *Lines { return &Lines{source: r, limit: limit} }

func (l *Lines) open() {
	in := bufio.NewReader(l.source)
	mark, _ := in.Peek(2) // an error comes again with the next read
	l.isUTF16 = string(mark) == "\xff\xfe" || string(mark) == "\xfe\xff"
	l.scanner = bufio.NewScanner(transform.NewReader(in, unicode.BOMOverride(transform.Nop)))
	l.scanner.Buffer(nil, int(l.limit)+len("\r\n"))
	searched := 0 // ScanLines alone would search a long line from its start after each read
	l.scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if !atEOF && bytes.IndexByte(data[searched:], '\n') < 0 {
			searched = len(data)
			return 0, nil, nil
		}
		searched = 0
		return bufio.ScanLines(data, atEOF)
	})
}

// Number returns the number of the line that Next read last, counted from 1.
func (l *Lines) Number() uint64 { return l.number }

// Next returns the next line without its line break and byte-order mark, or io.EOF after the last. The caller owns
// the slice. Errors do not name the line. After an error that wraps ErrEncoding, the next call reads the next line.
func (l *Lines) Next() ([]byte, error) {
	if l.scanner == nil {
		l.open()
	}
	found := l.scanner.Scan()
	switch err := l.scanner.Err(); {
	case errors.Is(err, bufio.ErrTooLong), int64(len(l.scanner.Bytes())) > l.limit:
		l.number++
		return nil, fmt.Errorf("the line is longer than the limit of %s; is this the right file?", FormatSize(l.limit))
	case err != nil:
		return nil, err
	case !found:
		return nil, io.EOF
	}
	l.number++
	// Any line may have a mark: files are joined with cat.
	line := bytes.Clone(bytes.TrimLeft(l.scanner.Bytes(), byteOrderMark))
	if l.isUTF16 && bytes.ContainsRune(line, utf8.RuneError) { // the decoder has substituted it
		return line, fmt.Errorf("%w text: it has half of a UTF-16 character; save the file as UTF-8", ErrEncoding)
	}
	return line, checkText(line)
}
