package kv

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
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

// mover empties sparse value files by storing their remaining values in Pebble, as ordinary values. A pass
// chooses some files, and walks once over the keys that may refer to them. The next reference scan then finds
// those files unused.
type mover struct {
	space Space // if nil, the mover asks the file system

	left       int64 // bytes that the pass has yet to move
	urgent     bool
	sparse     map[uint64]bool // the files of the current pass; nil between passes
	next, last []byte          // the keys that the pass has yet to visit
	unflushed  bool            // a pass has ended, and its changes have not been flushed
}

// keyedReference is a reference with its key.
type keyedReference struct {
	key []byte
	reference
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
		m.sparse, m.unflushed = nil, true
		return true, nil
	}
	found, next, err := m.collect(s)
	if err != nil {
		return false, err
	}
	var moved []movedBytes
	for i := range found {
		r := &found[i]
		// The file is still there, because only the goroutine of this step removes files.
		value, err := s.values.read(nil, &r.reference)
		if err != nil {
			return false, err
		}
		moved, m.left = append(moved, movedBytes{r.reference, value}), m.left-int64(len(value))
		if i+1 < len(found) && bytes.Equal(r.key, found[i+1].key) {
			continue
		}
		if err := s.inline(r.key, moved); err != nil {
			return false, err
		}
		moved = moved[:0]
	}
	m.next = next
	if next == nil {
		m.sparse, m.unflushed = nil, true
	}
	return next == nil, nil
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
		if use.live > budget || !lowSpace && !crowded && c.step-use.since < stableSteps {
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
		if use != nil && (2*use.live < size || lowSpace && 8*use.live < 7*size) {
			sparse = append(sparse, id)
			wasted = wasted + size - use.live
			largest = max(largest, size)
		}
	}
	return sparse, wasted > c.liveBytes.Load()+slackFiles*largest
}

// collect finds the references that this step moves. next is the key at which the pass continues, or nil at its end.
func (m *mover) collect(s *State) (found []keyedReference, next []byte, err error) {
	size := 0
	visited := 0
	limit := stepBytes
	if m.urgent {
		limit = urgentStepBytes
	}
	err = s.eachReference(scan{from: m.next}, func(key []byte, r *reference) bool {
		if bytes.Compare(key, m.last) > 0 {
			return false
		}
		// A step ends between two keys, so that the next one can begin with a key.
		sameKey := len(found) > 0 && bytes.Equal(key, found[len(found)-1].key)
		if visited++; (size >= limit || visited > stepReferences) && !sameKey {
			next = bytes.Clone(key)
			return false
		}
		if m.sparse[r.file] {
			found, size = append(found, keyedReference{bytes.Clone(key), *r}), size+int(r.length)
		}
		return true
	})
	return found, next, err
}

// movedBytes is a reference together with the bytes that it refers to.
type movedBytes struct {
	reference
	value []byte
}

// inline replaces some of a key's references with their bytes, unless the key has been changed or deleted
// meanwhile. Its other references stay, because moving them could make their files sparse in turn. Readers see
// no difference, so the change can be written with whichever applied index is current.
func (s *State) inline(key []byte, moved []movedBytes) (err error) {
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
	} else if mutant.On(mutant.MoveUnchecked) {
		extents = []extent{{reference: moved[0].reference}}
	}
	changed := false
	for _, piece := range moved {
		if i := slices.IndexFunc(extents, func(e extent) bool { return e.reference == piece.reference }); i >= 0 {
			extents[i], changed = extent{literal: piece.value}, true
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
