package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"strings"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendChecksumLine ends the lines of a small text file with a line that holds their checksum.
func appendChecksumLine(lines []byte) []byte {
	return fmt.Appendf(lines, "crc32c %08x\n", crc32.Checksum(lines, castagnoli))
}

// checkedLines verifies the checksum line at the end of b, and returns the lines before it.
func checkedLines(b []byte) (lines []string, ok bool) {
	at := bytes.LastIndex(b, []byte("crc32c "))
	if at < 0 || !bytes.Equal(appendChecksumLine(bytes.Clone(b[:at])), b) {
		return nil, false
	}
	text := strings.TrimSuffix(string(b[:at]), "\n")
	if text == "" {
		return nil, true
	}
	return strings.Split(text, "\n"), true
}

// readCheckedLines reads a text file that ends with a checksum line. found is false if the file does not exist,
// and ok is false if it is corrupt or unreadable. err is set only if the file cannot be opened.
func (d *Dir) readCheckedLines(name string) (lines []string, found, ok bool, err error) {
	path := d.Path(name)
	f, err := d.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, false, nil
	}
	if err != nil {
		return nil, false, false, fmt.Errorf("opening %s: %w", path, err)
	}
	defer func() { _ = f.Close() }()
	b, err := io.ReadAll(io.LimitReader(f, 64<<10))
	if err != nil {
		return nil, true, false, nil //nolint:nilerr // an unreadable file counts as corrupt
	}
	lines, ok = checkedLines(b)
	return lines, true, ok, nil
}
