package kv

import (
	"errors"
	"fmt"
	"math"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// maxInlinedBytes is the size of the largest value that the mover stores in Pebble. Pebble holds several copies of a
// value in memory while it flushes and compacts, so a larger one gets a value file of its own.
const maxInlinedBytes = 1 << 20

// copyOut copies pieces of one value into a new value file, one at a time, and makes the file and its name durable.
func (m *mover) copyOut(s *State, pieces []reference) ([]movedExtent, error) {
	s.mu.Lock()
	id := s.linker.nextID
	s.linker.nextID++
	s.linker.newest[id] = math.MaxUint64 // beyond every scan, until releaseCopies
	s.mu.Unlock()
	m.copies = append(m.copies, id)

	moved, err := s.values.copyInto(id, pieces)
	switch {
	case err == nil, errors.Is(err, storage.ErrCorrupt):
		return moved, err
	case fsys.IsFull(err), fsys.IsOutOfFiles(err):
		m.endPass()
		return nil, fmt.Errorf("%w: %w", storage.ErrFull, err)
	default:
		return nil, fmt.Errorf("%w: writing %s: %w; the node has to stop", storage.ErrDisk, s.values.path(id), err)
	}
}

// releaseCopies is called after a reference scan. If that has seen the references to the mover's own files, they may
// be removed like any other from now on.
func (m *mover) releaseCopies(s *State) {
	if m.sparse != nil || m.unflushed {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range m.copies {
		s.linker.newest[id] = 0
	}
	m.copies = nil
}

// copyInto durably creates the value file id with the bytes of pieces, and returns their new places.
func (v *valueFiles) copyInto(id uint64, pieces []reference) (moved []movedExtent, err error) {
	var offset uint32
	for _, from := range pieces {
		to := from
		to.file = id
		to.offset = offset
		offset += from.length
		moved = append(moved, movedExtent{from, extent{reference: to}})
	}
	return moved, v.create(id, len(pieces), func(i int) ([]byte, error) { return v.read(nil, &pieces[i]) })
}
