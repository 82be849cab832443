package repair

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	rangeFileMagic  = 0x0A3152545351514F // "OQQSTR1\n"
	rangeFileHeader = 12
)

// rangeFileName returns the name of the file of fetched entries that ends with entry last.
func rangeFileName(last uint64) string { return fmt.Sprintf("%016x.entries", last) }

// parseRangeFileName is the inverse of rangeFileName. ok is false for any other name.
func parseRangeFileName(name string) (last uint64, ok bool) {
	if _, err := fmt.Sscanf(name, "%016x.entries", &last); err != nil || rangeFileName(last) != name {
		return 0, false
	}
	return last, true
}

// writeRangeFile stores fetched entries durably. Its errors are ErrFull and ErrDisk.
func writeRangeFile(d *datadir.Dir, x *wal.EntryRange) error {
	dir := d.Path(datadir.RepairDir)
	err := fsys.MakeDirs(d.FS(), dir)
	if err == nil {
		b := x.AppendTo(make([]byte, rangeFileHeader))
		binary.LittleEndian.PutUint64(b, rangeFileMagic)
		binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[rangeFileHeader:], castagnoli))
		err = fsys.ReplaceFile(d.FS(), dir, rangeFileName(x.Entries[len(x.Entries)-1].Index), b)
	}
	if fsys.IsFull(err) {
		return fmt.Errorf("%w: %w", storage.ErrFull, err)
	}
	return err
}

// readRangeFile reads a file of fetched entries, or returns ErrBadRange.
func readRangeFile(d *datadir.Dir, path string) (x wal.EntryRange, err error) {
	b, err := fsys.ReadFile(d.FS(), path, wal.MaxRangeBytes)
	if err != nil || len(b) < rangeFileHeader || binary.LittleEndian.Uint64(b) != rangeFileMagic ||
		binary.LittleEndian.Uint32(b[8:]) != crc32.Checksum(b[rangeFileHeader:], castagnoli) {
		return x, errors.Join(fmt.Errorf("%w: %s is incomplete", wal.ErrBadRange, path), err)
	}
	if x, err = wal.DecodeEntryRange(b[rangeFileHeader:]); err == nil && len(x.Entries) == 0 {
		err = fmt.Errorf("%w: %s has no entries", wal.ErrBadRange, path)
	}
	return x, err
}
