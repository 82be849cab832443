package kv

import (
	"bytes"
	"cmp"
	"math"
	"slices"
)

const (
	// stableSteps is how long a sparse file must stay unchanged before it is emptied. A file that is still
	// shrinking is usually at the head of a queue, and will be free soon at no cost.
	stableSteps = 30
	// Sparse files may waste as many bytes as all value files have in use, plus the size of slackFiles files.
	// Above that, they are emptied without waiting for stableSteps.
	slackFiles = 4
	// passBytes limits the values that one pass moves, and so the extra disk space that it needs.
	passBytes = 1 << 30
	// One step of a pass moves at most stepBytes, or urgentStepBytes if disk space is low or sparse files waste
	// too much. It visits at most stepReferences references.
	stepBytes       = 8 << 20
	urgentStepBytes = 32 << 20
	stepReferences  = 200_000
)

// mover empties sparse value files. It stores their remaining values in Pebble, or large ones in files of their own.
// A pass chooses some files, and walks once over the keys that may refer to them. The next reference scan then finds
// those files unused.
type mover struct {
	space Space // if nil, the mover asks the file system

	left       int64 // bytes that the pass has yet to move
	urgent     bool
	sparse     map[uint64]bool // the files of the current pass; nil between passes
	next, last []byte          // the keys that the pass has yet to visit
	unflushed  bool            // a pass has ended, and its changes have not been flushed
	copies     []uint64        // the value files that it has written, until a scan has seen their references
}

// movingValue is a value with pieces in sparse files.
type movingValue struct {
	key    []byte
	pieces []reference
	size   int // bytes in all value files, sparse or not
}

// run does one step of the current pass, or starts a pass among the files ids. It reports whether a pass has
// ended.
func (m *mover) run(c *cleaner, ids []uint64, lowSpace bool) (done bool, err error) {
	s := c.state
	if full, _ := s.spaceWait.full(); full {
		return false, nil
	}
	if m.sparse == nil {
		m.begin(c, ids, lowSpace)
		if m.sparse == nil {
			return false, nil
		}
	}
	if m.left > m.available(s)/2 { // senders have taken the space meanwhile
		m.endPass()
		return true, nil
	}
	found, next, err := m.collect(s)
	if err != nil {
		return false, err
	}
	for i := range found {
		if err := m.move(s, &found[i]); err != nil {
			return m.sparse == nil, err
		}
	}
	m.next = next
	if next == nil {
		m.endPass()
	}
	return next == nil, nil
}

func (m *mover) endPass() { m.sparse, m.unflushed = nil, true }

// move takes one value out of the sparse files. They are still there, because only this goroutine removes files.
func (m *mover) move(s *State, v *movingValue) (err error) {
	var moved []movedExtent
	if v.size > maxInlinedBytes {
		moved, err = m.copyOut(s, v.pieces)
	} else {
		moved, err = s.values.literals(v.pieces)
	}
	if err != nil {
		return err
	}
	for _, piece := range v.pieces {
		m.left -= int64(piece.length)
	}
	return s.replaceExtents(v.key, moved)
}

// literals reads pieces into literal extents.
func (v *valueFiles) literals(pieces []reference) (moved []movedExtent, err error) {
	for _, from := range pieces {
		data, err := v.read(nil, &from)
		if err != nil {
			return nil, err
		}
		moved = append(moved, movedExtent{from, extent{literal: data}})
	}
	return moved, nil
}

// begin chooses the files of a pass, the emptiest first.
func (m *mover) begin(c *cleaner, ids []uint64, lowSpace bool) {
	ids, crowded := sparseFiles(c, ids, lowSpace)
	if len(ids) == 0 {
		return
	}
	// Leave ample space, because a flush that does not fit would keep every file from being removed.
	budget := min(passBytes, m.available(c.state)/4)
	m.left, m.urgent = 0, lowSpace || crowded
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(c.uses[a].live, c.uses[b].live) })
	for _, id := range ids {
		use := c.uses[id]
		canWait := !lowSpace && !crowded && c.step-use.since < stableSteps
		if use.live > budget || canWait {
			continue
		}
		if m.sparse == nil {
			m.sparse = map[uint64]bool{}
			m.next = use.first
			m.last = use.last
		}
		m.sparse[id] = true
		budget = budget - use.live
		m.left = m.left + use.live
		m.next = slices.MinFunc([][]byte{m.next, use.first}, bytes.Compare)
		m.last = slices.MaxFunc([][]byte{m.last, use.last}, bytes.Compare)
	}
}

// available returns how many bytes can still be written to the disk.
func (m *mover) available(s *State) int64 {
	if m.space != nil {
		return m.space.Available()
	}
	if usage, err := s.fs.GetDiskUsage(s.path); err == nil && usage.TotalBytes > 0 {
		return int64(usage.AvailBytes)
	}
	return math.MaxInt64
}

// sparseFiles returns those of the files ids of which less than half is in use, or less than seven eighths if
// disk space is low. crowded is true if they waste too much space to wait.
func sparseFiles(c *cleaner, ids []uint64, lowSpace bool) (sparse []uint64, crowded bool) {
	var wasted, largest int64
	for _, id := range ids {
		use, size := c.uses[id], c.sizes[id]
		if use != nil && (2*use.live < size || (lowSpace && 8*use.live < 7*size)) {
			sparse = append(sparse, id)
			wasted = wasted + size - use.live
			largest = max(largest, size)
		}
	}
	return sparse, wasted > c.liveBytes.Load()+slackFiles*largest
}

// collect finds the values that this step moves. next is the key at which the pass continues, or nil at its end.
func (m *mover) collect(s *State) (found []movingValue, next []byte, err error) {
	size := 0
	visited := 0
	limit := stepBytes
	if m.urgent {
		limit = urgentStepBytes
	}
	var value movingValue
	finish := func() {
		if len(value.pieces) > 0 {
			found = append(found, movingValue{bytes.Clone(value.key), value.pieces, value.size})
		}
	}
	err = s.eachReference(scan{from: m.next}, func(key []byte, r *reference) bool {
		if !bytes.Equal(key, value.key) {
			if bytes.Compare(key, m.last) > 0 {
				return false
			}
			if size >= limit || visited >= stepReferences {
				next = bytes.Clone(key)
				return false
			}
			finish()
			value = movingValue{key: append(value.key[:0], key...)}
		}
		visited++
		value.size += int(r.length)
		if m.sparse[r.file] {
			value.pieces = append(value.pieces, *r)
			size += int(r.length)
		}
		return true
	})
	finish()
	return found, next, err
}

// movedExtent is a reference, and another extent with the same bytes.
type movedExtent struct {
	from reference
	to   extent
}

// replaceExtents replaces some of a key's references, unless the key has been changed or deleted
// meanwhile. Its other references stay, because moving them could make their files sparse in turn. Readers see
// no difference, so the change can be written with whichever applied index is current.
func (s *State) replaceExtents(key []byte, moved []movedExtent) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stored, exists, known := s.buffered(key)
	if !known {
		if stored, exists, err = s.getSpilled(key, nil); err != nil {
			return err
		}
	}
	var extents []extent
	m := s.values.marker.Load()
	if exists && m.marks(key, stored) {
		if extents, err = decodeExtents(nil, stored); err != nil {
			return s.readError(err)
		}
	}
	changed := false
	for _, piece := range moved {
		if i := slices.IndexFunc(extents, func(e extent) bool { return e.reference == piece.from }); i >= 0 {
			extents[i], changed = piece.to, true
		}
	}
	if changed {
		s.buffer.put(key, m.encode(nil, extents), false)
		s.moved = true
		if s.buffer.full() {
			s.spill()
		}
	}
	return s.err
}
