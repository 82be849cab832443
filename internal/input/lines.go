package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// Lines reads a text line by line, as UTF-8. A line ends with LF, CRLF or CR.
type Lines struct {
	in      *bufio.Reader
	source  io.Reader
	limit   int64
	number  uint64
	afterCR bool // the last line ended with CR, so an LF that follows belongs to it
}

// NewLines returns a reader of r's lines, each of which may have up to limit bytes.
func NewLines(r io.Reader, limit int64) *Lines { return &Lines{source: r, limit: limit} }

// Number returns the number of the line that Next read last, counted from 1.
func (l *Lines) Number() uint64 { return l.number }

// Next returns the next line without its line break and byte-order mark, or io.EOF after the last. The caller owns
// the slice. Errors do not name the line. After an error that wraps ErrEncoding, the next call reads the next line.
func (l *Lines) Next() ([]byte, error) {
	if l.in == nil {
		l.in = bufio.NewReaderSize(toUTF8(l.source), 64<<10)
	}
	var parts [][]byte // joined at the end: growing one slice would need several times the limit
	for size, ended := int64(0), false; !ended; {
		part, end, err := l.part()
		if errors.Is(err, io.EOF) && size > 0 {
			break
		}
		if err != nil {
			return nil, err
		}
		if size += int64(len(part)); size > l.limit {
			l.number++
			return nil, fmt.Errorf("the line is longer than the limit of %s; is this the right file?",
				FormatSize(l.limit))
		}
		parts, ended = append(parts, bytes.Clone(part)), end
	}
	l.number++
	line := parts[0]
	if len(parts) > 1 {
		line = bytes.Join(parts, nil)
	}
	// Any line may have a mark: files are joined with cat.
	for bytes.HasPrefix(line, []byte(byteOrderMark)) {
		line = line[len(byteOrderMark):]
	}
	return line, checkText(line)
}

// part returns the buffered bytes up to the next line break, and whether there was one.
func (l *Lines) part() (part []byte, end bool, err error) {
	if _, err := l.in.Peek(1); err != nil {
		return nil, false, err
	}
	part, _ = l.in.Peek(l.in.Buffered())
	skip := 0
	if l.afterCR && part[0] == '\n' {
		part, skip = part[1:], 1
	}
	l.afterCR = false
	if at := bytes.IndexByte(part, '\n'); at >= 0 {
		part, end = part[:at], true
	}
	if at := bytes.IndexByte(part, '\r'); at >= 0 {
		part = part[:at]
		end = true
		l.afterCR = true
	}
	if end {
		skip++
	}
	_, err = l.in.Discard(len(part) + skip)
	return part, end, err
}
