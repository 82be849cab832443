package kv

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// maxLostValues is how many corrupt values an inspection lists. With more, the whole state counts as lost.
const maxLostValues = 1 << 20

// LostValues are the values of a state that can't be read from their value files. The log entries that brought them
// can restore them. The zero value is empty.
type LostValues struct {
	list []keyedReference // sorted by entry index
}

// keyedReference is a reference with its key.
type keyedReference struct {
	key []byte
	reference
}

// Empty reports whether no value is lost.
func (l LostValues) Empty() bool { return len(l.list) == 0 }

// FirstEntry returns the lowest log entry that Restore needs. l must not be empty.
func (l LostValues) FirstEntry() uint64 { return l.list[0].index }

// checkValues verifies every value in the value files, and records one finding for each file with corrupt
// values.
func (x *StateInspection) checkValues(view *State) error {
	var lost []keyedReference
	var value []byte
	places := map[uint64]int{} // index of each corrupt file's finding
	total := 0
	err := view.eachReference(scan{}, func(key []byte, r *reference) bool {
		x.Bytes += int64(r.length)
		var err error
		if value, err = view.values.read(value[:0], r); err == nil {
			return true
		}
		if _, known := places[r.file]; !known {
			places[r.file] = len(x.Corruption)
			x.addFinding(view.values.path(r.file), int64(r.offset), "message bodies in a value file are damaged or missing")
		}
		x.Corruption[places[r.file]].Bytes += int64(r.length)
		if total++; total <= maxLostValues {
			lost = append(lost, keyedReference{bytes.Clone(key), *r})
		}
		return true
	})
	inNoEntry := slices.ContainsFunc(lost, func(r keyedReference) bool { return r.index == 0 })
	if err == nil && total <= maxLostValues && !inNoEntry {
		slices.SortStableFunc(lost, func(a, b keyedReference) int { return cmp.Compare(a.index, b.index) })
		x.Lost.list = lost
	}
	return err
}

// Restore durably stores the lost values in a copy of the state that they were found in. The copy is in the
// directory parent, and must be closed. entry must return the data of a log entry. Restore returns ErrCorrupt
// if an entry does not contain the expected value.
func (l LostValues) Restore(files fsys.FS, parent string, group uint16, entry func(uint64) ([]byte, error)) error {
	if l.Empty() {
		return nil
	}
	failed := make(chan error, 1)
	s, err := open(files, parent, StateOptions{Group: group, SpillInApply: true, Fatal: func(err error) {
		select {
		case failed <- err:
		default:
		}
	}})
	if err != nil {
		return err
	}
	if err = l.restore(s, entry); err == nil {
		err = s.flushUnless(failed)
	}
	return errors.Join(err, s.Close())
}

// restoreBytes is how many restored bytes are collected before they are stored. A value that came in many entries is
// then not written again for each of them.
const restoreBytes = 64 << 20

func (l LostValues) restore(s *State, entry func(uint64) ([]byte, error)) (err error) {
	var data []byte
	byKey, size := map[string][]movedExtent{}, 0
	for i := range l.list {
		r := &l.list[i]
		if i == 0 || r.index != l.list[i-1].index {
			if data, err = entry(r.index); err != nil {
				return err
			}
		}
		end := int64(r.entryOffset) + int64(r.length)
		if end > int64(len(data)) || !r.matches(data[r.entryOffset:end]) {
			return fmt.Errorf("%w: entry %d does not contain the value that the state in %s expects at offset %d",
				storage.ErrCorrupt, r.index, s.path, r.entryOffset)
		}
		piece := movedExtent{r.reference, extent{literal: bytes.Clone(data[r.entryOffset:end])}}
		byKey[string(r.key)] = append(byKey[string(r.key)], piece)
		if size += int(r.length); size < restoreBytes && i+1 < len(l.list) {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			if err := s.replaceExtents([]byte(key), byKey[key]); err != nil {
				return err
			}
		}
		byKey, size = map[string][]movedExtent{}, 0
	}
	return nil
}
