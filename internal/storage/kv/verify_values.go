package kv

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// ValueFiles returns the value files that Pebble's contents refer to, by name, each with the offset at which its last
// value ends. The bytes up to there never change, although the log may still be appending to the file.
func (s *State) ValueFiles() (map[string]int64, error) {
	ends := map[uint64]int64{}
	err := s.eachReference(scan{}, func(_ []byte, r *reference) bool {
		ends[r.file] = max(ends[r.file], r.end())
		return true
	})
	files := make(map[string]int64, len(ends))
	for id, end := range ends {
		files[valueFileName(id)] = end
	}
	return files, err
}

// findValueFiles checks that no value file is missing or too short.
func (s *State) findValueFiles() error {
	files, err := s.ValueFiles()
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := s.fs.PathJoin(s.path, name)
		info, err := s.fs.Stat(path)
		if err != nil {
			return valueError(path, 0, err)
		}
		if info.Size() < files[name] {
			return valueError(path, info.Size(), fmt.Errorf("the file ends, but should have %d bytes", files[name]))
		}
	}
	return nil
}

// VerifyValues reads every value in the value files of a [View]. It returns ErrCorrupt if a checksum does not
// match.
func (s *State) VerifyValues() error {
	var value []byte
	var bad error
	err := s.eachReference(scan{}, func(_ []byte, r *reference) bool {
		value, bad = s.values.read(value[:0], r)
		return bad == nil
	})
	return errors.Join(err, bad)
}

// scrubReferences is how many references a scrub takes from Pebble at once. It holds no iterator while it waits.
const scrubReferences = 1024

// scrubValues reads every value in the value files from the disk, and verifies its checksum.
func (s *State) scrubValues(pace storage.Pace) error {
	s.mu.Lock()
	err := s.spillAll()
	s.mu.Unlock()
	uncached := map[uint64]bool{}
	var from, value []byte
	for err == nil {
		var some []keyedReference
		err = s.eachReference(scan{from: from}, func(key []byte, r *reference) bool {
			if len(some) >= scrubReferences && !bytes.Equal(key, some[len(some)-1].key) {
				return false
			}
			some = append(some, keyedReference{bytes.Clone(key), *r})
			return true
		})
		if err != nil || len(some) == 0 {
			break
		}
		for i := range some {
			r := &some[i]
			if err := pace(int(r.length)); err != nil {
				return err
			}
			if !uncached[r.file] {
				uncached[r.file] = true
				s.values.dropCached(r.file)
			}
			if i+1 < len(some) && bytes.Equal(r.key, some[i+1].key) {
				continue // read the value once, after pacing all of its pieces
			}
			// The key is looked up again, because the value may have been deleted or moved by now.
			if value, _, err = s.get(r.key, value[:0], readFromFile); err != nil {
				return fmt.Errorf("%w; found by the background scrub", err)
			}
		}
		from = append(some[len(some)-1].key, 0)
	}
	return err
}

// ValueIndex lists the values of a state by value file, so that the files can be verified one at a time.
type ValueIndex struct{ files map[uint64][]checkedBytes }

// checkedBytes is the part of a reference that a verification needs.
type checkedBytes struct{ offset, length, crc uint32 }

// ReadValueIndex reads the references of the state in a directory, which needs only Pebble's files. The index
// takes 12 bytes of memory per reference. The errors are ErrCorrupt and ErrVersion.
func ReadValueIndex(files fsys.FS, path string, group uint16) (x ValueIndex, err error) {
	x.files = map[uint64][]checkedBytes{}
	err = catchPanic(func() error {
		view, err := View(files, path, group)
		if err != nil {
			return err
		}
		err = view.eachReference(scan{}, func(_ []byte, r *reference) bool {
			x.files[r.file] = append(x.files[r.file], checkedBytes{r.offset, r.length, r.crc})
			return true
		})
		return errors.Join(err, view.Close())
	})
	return x, err
}

// Verify checks the values of the value file name against the contents of f.
func (x ValueIndex) Verify(name string, f fsys.File) (err error) {
	id, _ := parseValueFileName(name)
	var value []byte
	for _, e := range x.files[id] {
		if value, err = readValue(f, value[:0], &reference{offset: e.offset, length: e.length, crc: e.crc}); err != nil {
			return fmt.Errorf("offset %d: %w", e.offset, err)
		}
	}
	return nil
}
