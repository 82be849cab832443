package kv

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// View opens the state in the directory path for reading only. It returns corruption as an error, and never
// treats it as fatal.
func View(fs fsys.FS, path string, group uint16) (*State, error) {
	opts := StateOptions{Group: group, CacheBytes: 1 << 20, MemTableBytes: 1 << 20, Fatal: func(error) {}}
	s := &State{path: path, fs: fs, group: group}
	o := opts.pebble(fs, path)
	o.ReadOnly = true
	db, err := pebble.Open(path, o)
	if err != nil {
		return nil, s.openError(err)
	}
	if err := s.init(db, nil, 0); err != nil {
		return nil, err
	}
	return s, nil
}

// VerifyTables verifies the checksum of every block of the named tables, including metadata blocks. It returns
// ErrFetched on a mismatch. Bytes outside of blocks are covered only by the file checksums in the checkpoint's
// manifest.
func VerifyTables(fs fsys.FS, path string, names []string) error {
	options := StateOptions{}.pebble(fs, path).MakeReaderOptions()
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		if err := verifyTable(fs, fs.PathJoin(path, name), options, nil); err != nil {
			return fmt.Errorf("%w: table %s: %w", storage.ErrFetched, fs.PathJoin(path, name), err)
		}
	}
	return nil
}

// verifyTable verifies every block of a table. pace may be nil.
func verifyTable(fs fsys.FS, path string, options sstable.ReaderOptions, pace storage.Pace) error {
	f, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	if pace != nil {
		f = &pacedFile{f, pace}
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	reader, err := sstable.NewReader(context.Background(), readable, options)
	if err != nil {
		return err // NewReader has closed readable
	}
	return errors.Join(reader.ValidateBlockChecksums(), reader.Close())
}

// CheckTable reads every block of a table file and verifies its checksum. A panic of Pebble is returned as ErrCorrupt.
func CheckTable(fs fsys.FS, path string) error {
	options := StateOptions{}.pebble(fs, path).MakeReaderOptions()
	return catchPanic(func() error { return verifyTable(fs, path, options, nil) })
}

// VerifyTable verifies every block of a table file on the operating system's file system. It returns ErrFetched
// on a mismatch.
func VerifyTable(path string) error {
	if err := verifyTable(fsys.Default, path, StateOptions{}.pebble(fsys.Default, path).MakeReaderOptions(),
		nil); err != nil {
		return fmt.Errorf("%w: a table: %w", storage.ErrFetched, err)
	}
	return nil
}
