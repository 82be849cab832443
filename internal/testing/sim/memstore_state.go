package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/mutant"
)

// stateImage is the content of a fake state: the flushed values, and the changes since the flush. A crash may
// keep a prefix of those changes, as a flush in progress would.
type stateImage struct {
	cells   map[string]*cell
	applied uint64
	changes []stateChange
	bytes   int    // the size of the changes
	free    []byte // unused space for new values, which are never modified
}

// cell has a key's flushed value and its current value. nil means that the key does not exist.
type cell struct{ flushed, now []byte }

// stateChange is a put (with a value), a delete (without one), or the applied index that ends an entry's
// changes (without a cell).
type stateChange struct {
	cell    *cell
	value   []byte
	applied uint64
}

// newStateImage returns a flushed state with the given values. It does not copy them.
func newStateImage(values map[string][]byte, applied uint64) stateImage {
	m := stateImage{cells: make(map[string]*cell, len(values)), applied: applied}
	for k, v := range values {
		m.cells[k] = &cell{flushed: v}
	}
	return m
}

// values returns the flushed values.
func (m *stateImage) values() map[string][]byte {
	values := map[string][]byte{}
	for k, c := range m.cells {
		if c.flushed != nil {
			values[k] = c.flushed
		}
	}
	return values
}

// flush makes the first n changes durable. The last of them must be an applied index.
func (m *stateImage) flush(n int) {
	for _, c := range m.changes[:n] {
		if c.cell != nil {
			c.cell.flushed = c.value
		}
		m.applied = max(m.applied, c.applied)
	}
	m.changes, m.bytes = slices.Delete(m.changes, 0, n), 0
}

// crash drops the unflushed changes. Sometimes it keeps those of the first few entries.
func (m *stateImage) crash(rng *rand.Rand) {
	applied := m.applied
	if n := len(m.changes); n > 0 && rng.IntN(2) == 0 {
		applied = m.changes[n-1].applied
		n = 1 + rng.IntN(n)
		for m.changes[n-1].applied == 0 {
			n++ // an entry's changes are atomic
		}
		m.flush(n)
	}
	if mutant.On(mutant.IndexApart) {
		m.applied = applied
	}
	m.changes, m.bytes = m.changes[:0], 0
}

// MemState is a fake of kv.State on a Disk. Its methods behave like those of kv.State. It is not safe for
// concurrent use.
type MemState struct {
	d           *Disk
	incarnation int
	cells       map[string]*cell
	applied     uint64
	failed      error
}

// OpenState opens the fake state with its flushed values. Call it once in each incarnation.
func (d *Disk) OpenState() *MemState {
	m := &d.state
	m.changes, m.bytes = m.changes[:0], 0
	for k, c := range m.cells {
		if c.now = c.flushed; c.now == nil {
			delete(m.cells, k)
		}
	}
	return &MemState{d: d, incarnation: d.incarnation, cells: m.cells, applied: m.applied}
}

// Apply implements replica.State.
func (s *MemState) Apply(b *kv.Batch, applied uint64) error {
	if applied <= s.applied {
		panic(fmt.Sprintf("sim: entry %d applied after entry %d", applied, s.applied))
	}
	if s.incarnation != s.d.incarnation {
		s.failed = diskError(statePath, errDead)
	}
	if s.failed != nil {
		return s.failed
	}
	if b != nil {
		b.Replay(s)
		b.Reset()
	}
	s.applied = applied
	m := &s.d.state
	m.note(stateChange{applied: applied})
	if m.bytes >= s.d.opts.FlushBytes {
		if err := s.Flush(); !errors.Is(err, storage.ErrFull) {
			return err
		}
	}
	return nil
}

// note records a change for the next flush.
func (m *stateImage) note(c stateChange) {
	if len(m.changes) == cap(m.changes) {
		// append grows in smaller steps, and copies three times as much
		m.changes = slices.Grow(m.changes, len(m.changes)+256)
	}
	m.changes = append(m.changes, c)
}

// change sets a cell's current value.
func (s *MemState) change(c *cell, value []byte) {
	c.now = value
	s.d.state.note(stateChange{cell: c, value: value})
}

// Put implements kv.Changes.
func (s *MemState) Put(key, value []byte) {
	c, m := s.cells[string(key)], &s.d.state
	if c == nil {
		c = new(cell)
		s.cells[string(key)] = c
	}
	if len(value) >= len(m.free) {
		m.free = make([]byte, len(value)+4<<10)
	}
	n := copy(m.free, value)
	s.change(c, m.free[:n:n])
	m.free = m.free[n:]
	m.bytes += len(key) + n + entryBytes
}

// Insert implements kv.Changes.
func (s *MemState) Insert(key, value []byte) { s.Put(key, value) }

// Delete implements kv.Changes.
func (s *MemState) Delete(key []byte) {
	if c := s.cells[string(key)]; c != nil {
		s.change(c, nil)
	}
	s.d.state.bytes += len(key) + entryBytes
}

// DeleteRange implements kv.Changes. The order of the deletions does not matter, because an entry's changes are
// flushed together.
func (s *MemState) DeleteRange(start, end []byte) {
	for k, c := range s.cells {
		if c.now != nil && k >= string(start) && k < string(end) {
			s.change(c, nil)
		}
	}
	s.d.state.bytes += len(start) + entryBytes
}

// Get implements replica.State.
func (s *MemState) Get(key, dst []byte) (value []byte, ok bool, err error) {
	if c := s.cells[string(key)]; c != nil && c.now != nil {
		return append(dst, c.now...), true, nil
	}
	return dst, false, nil
}

// IterateRange implements replica.State.
func (s *MemState) IterateRange(start, end []byte, fn func(key, value []byte) bool) error {
	var keys []string
	for k, c := range s.cells {
		if c.now != nil && k >= string(start) && (end == nil || k < string(end)) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	for _, k := range keys {
		if !fn([]byte(k), s.cells[k].now) {
			break
		}
	}
	return nil
}

// AppliedIndex implements replica.State.
func (s *MemState) AppliedIndex() uint64 { return s.applied }

// DurableIndex implements replica.State.
func (s *MemState) DurableIndex() (uint64, error) { return s.d.state.applied, s.failed }

// Clean implements replica.State. The fake has no value files.
func (s *MemState) Clean(bool) error { return nil }

// Flush implements replica.State.
func (s *MemState) Flush() error {
	if s.incarnation != s.d.incarnation {
		s.failed = diskError(statePath, errDead)
	}
	if s.failed == nil && s.d.failing {
		s.failed = diskError(statePath, s.d.writeError())
	}
	if s.failed != nil {
		return s.failed
	}
	if s.d.full {
		return diskError(statePath, syscall.ENOSPC) // the flush can be retried once there is free space
	}
	s.d.state.flush(len(s.d.state.changes))
	return nil
}

// Path implements replica.State.
func (s *MemState) Path() string { return statePath }

// Close implements replica.State.
func (s *MemState) Close() error { return nil }
