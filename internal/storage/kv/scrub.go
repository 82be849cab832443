package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Scrub reads every block of every table, Pebble's manifests, and every value in the value files. It returns
// ErrCorrupt if a checksum does not match. Any goroutine may call it, but the state must stay open until it
// returns.
func (s *State) Scrub(pace storage.Pace) error {
	tables, err := usedTables(s.db)
	if err != nil {
		return fmt.Errorf("listing the tables in %s: %w", s.path, err)
	}
	var stopped error
	paced := func(bytes int) error {
		stopped = pace(bytes)
		return stopped
	}
	options := StateOptions{}.pebble(s.fs, s.path).MakeReaderOptions()
	for _, name := range tables {
		path := s.fs.PathJoin(s.path, name)
		err := catchPanic(func() error { return verifyTable(s.fs, path, options, paced) })
		switch {
		case stopped != nil:
			return stopped
		case err == nil:
			continue
		}
		if still, e := usedTables(s.db); e != nil || !slices.Contains(still, name) {
			continue // it was compacted away
		}
		return storage.WithLoss(storage.LostState, fmt.Errorf("%w: table %s: %w; found by the background scrub",
			storage.ErrCorrupt, path, err))
	}
	if err := s.scrubManifests(paced); err != nil {
		return err
	}
	return s.scrubValues(pace)
}

// manifestPaceBytes is what reading one of Pebble's manifests counts as, for the pace of a scrub.
const manifestPaceBytes = 1 << 20

// scrubManifests verifies Pebble's lists of tables. Pebble may be appending to a manifest or removing it
// meanwhile, so only an error that occurs twice counts.
func (s *State) scrubManifests(pace storage.Pace) error {
	names, err := s.fs.List(s.path)
	if err != nil {
		return fmt.Errorf("listing %s: %w", s.path, err)
	}
	for _, name := range names {
		if !strings.HasPrefix(name, "MANIFEST-") {
			continue
		}
		path := s.fs.PathJoin(s.path, name)
		var at int64
		for range 2 {
			if err := pace(manifestPaceBytes); err != nil {
				return err
			}
			if at, err = verifyManifest(s.fs, path); err == nil || errors.Is(err, fs.ErrNotExist) {
				err = nil
				break
			}
		}
		if err != nil {
			return storage.WithLoss(storage.LostState,
				fmt.Errorf("%w: %s at offset %d: %w; found by the background scrub", storage.ErrCorrupt, path, at, err))
		}
	}
	return nil
}

// SizeBytes returns the approximate size of the state's tables, and of the values that they refer to.
func (s *State) SizeBytes() int64 {
	return tablesSize(s.db) + s.cleaner.liveBytes.Load()
}

// pacedFile is a file whose reads are paced and bypass the page cache.
type pacedFile struct {
	vfs.File
	pace storage.Pace
}

// ReadAt implements io.ReaderAt.
func (f *pacedFile) ReadAt(b []byte, offset int64) (int, error) {
	if err := f.pace(len(b)); err != nil {
		return 0, err
	}
	fsys.DropCached(f.File, offset, int64(len(b)))
	return f.File.ReadAt(b, offset)
}
