package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// runPrefix begins the Pebble key of a run. The first key of its block follows.
const runPrefix = "\xFF\xFFr"

// appendRunKey appends runPrefix and key to dst. For a block's first key, the result is the Pebble key of its
// run.
func appendRunKey(dst, key []byte) []byte { return append(append(dst, runPrefix...), key...) }

// positions yields the positions of the keys in a set, in ascending order.
func positions(set uint64) iter.Seq[int] {
	return func(yield func(int) bool) {
		for ; set != 0 && yield(bits.TrailingZeros64(set)); set &= set - 1 {
		}
	}
}

// run is one Pebble value that holds the values of several keys of a block. A key is either in its block's run or a
// Pebble key of its own, never both.
type run struct {
	keys   uint64
	values [blockKeys][]byte // valid only at the positions in keys
}

// encode appends the stored form of r to dst.
func (r *run) encode(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, r.keys)
	for at := range positions(r.keys) {
		dst = append(binary.AppendUvarint(dst, uint64(len(r.values[at]))), r.values[at]...)
	}
	return dst
}

// errBadRun means that the key or the value of a run is malformed.
var errBadRun = errors.New("a run of values can't be decoded")

// decode reads the stored form of a run. The values share memory with stored.
func (r *run) decode(stored []byte) error {
	r.keys = 0
	if len(stored) < 8 {
		return errBadRun
	}
	keys, rest := binary.LittleEndian.Uint64(stored), stored[8:]
	for at := range positions(keys) {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length > uint64(len(rest)-n) {
			return errBadRun
		}
		r.values[at], rest = rest[n:n+int(length)], rest[n+int(length):]
	}
	if len(rest) > 0 {
		return errBadRun
	}
	r.keys = keys
	return nil
}

// loadedRun is a run that was read from Pebble, in memory of its own.
type loadedRun struct {
	run
	key, stored []byte
}

// load reads the run of a block. A block without one has a run without keys.
func (r *loadedRun) load(db *pebble.DB, id *blockID) error {
	r.keys, r.key = 0, appendRunKey(r.key[:0], id.bytes())
	stored, closer, err := db.Get(r.key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	r.stored = append(r.stored[:0], stored...)
	if err := errors.Join(closer.Close(), r.decode(r.stored)); err != nil {
		return fmt.Errorf("key %x: %w", r.key, err)
	}
	return nil
}

// cachedRuns is the number of runs that are cached for readers. A run usually has a few KiB, and at most 33
// KiB.
const cachedRuns = 256

// runReader reads keys from runs, and keeps the runs that were read last. It is safe for concurrent use.
type runReader struct {
	// inUse is set once the state may have runs. It is set with State.mu held.
	inUse atomic.Bool
	slots [cachedRuns]runSlot
}

// runSlot is one slot of the cache. It is locked while its run is read from Pebble, so that forget cannot miss
// that run.
type runSlot struct {
	mu  sync.Mutex
	id  blockID    // zero if the slot is empty
	run *loadedRun // nil until it is needed
}

// get appends the value of a numbered key to dst. ok is false if no run has the key.
func (c *runReader) get(db *pebble.DB, key, dst []byte) (value []byte, ok bool, err error) {
	if !c.inUse.Load() {
		return dst, false, nil
	}
	id, at := blockOf(key)
	// Consecutive blocks get consecutive slots.
	slot := &c.slots[(uint64(crc32.Checksum(key[:len(key)-8], castagnoli))+id.number()/blockKeys)%cachedRuns]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	if slot.id != id {
		slot.id = (blockID{})
		if slot.run == nil {
			slot.run = new(loadedRun)
		}
		if err := slot.run.load(db, &id); err != nil {
			return dst, false, err
		}
		slot.id = id
	}
	if slot.run.keys>>at&1 == 0 {
		return dst, false, nil
	}
	return append(dst, slot.run.values[at]...), true, nil
}

// forget drops the cached runs that b changes. Call it after b is in Pebble, and before readers stop consulting
// b.
func (c *runReader) forget(b *buffer) {
	if !c.inUse.Load() {
		return
	}
	for i := range c.slots {
		slot := &c.slots[i]
		slot.mu.Lock()
		if slot.id.length > 0 && (b.blocks.byID[slot.id] != nil || b.inRanges(&slot.id) != 0) {
			slot.id = blockID{}
		}
		slot.mu.Unlock()
	}
}

// eachStored calls fn with the keys in ranges and their stored values, in order, until fn returns false. Both
// are valid only during the call. A range with a nil end has no upper bound. eachStored sees one snapshot of
// Pebble, without the buffer's changes. If durable is true, it also leaves out the memtables.
func (s *State) eachStored(ranges []keyRange, durable bool, fn func(key, stored []byte) bool) error {
	singles, err := s.db.NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: durable})
	if err != nil {
		return s.readError(err)
	}
	runs, err := singles.Clone(pebble.CloneOptions{})
	if err == nil {
		m := merger{singles: singles, runs: runs, hidden: numberingKey(s.group), fn: fn}
		for more := true; more && len(ranges) > 0; ranges = ranges[1:] {
			more, err = m.walk(ranges[0], s.numbering)
		}
		err = errors.Join(err, runs.Error(), runs.Close())
	}
	if err = errors.Join(err, singles.Error(), singles.Close()); err != nil {
		return s.readError(err)
	}
	return nil
}

// merger yields the keys in runs, merged in order with the single keys, which are Pebble keys of their own.
type merger struct {
	singles, runs *pebble.Iterator
	hidden        []byte // numberingKey, which is hidden like the keys of the runs
	fn            func(key, stored []byte) bool
}

// walk yields the keys of one range. It reports whether to continue.
func (m *merger) walk(keys keyRange, n numbering) (more bool, err error) {
	lower, upper := appendRunKey(nil, keys.from), prefixEnd([]byte(runPrefix))
	if id, ok := n.blockAround(keys.from); ok {
		lower = appendRunKey(nil, id.bytes())
	}
	if keys.to != nil {
		if bytes.Compare(keys.from, keys.to) >= 0 {
			return true, nil
		}
		upper = appendRunKey(nil, keys.to)
	}
	if len(keys.from) == 0 {
		keys.from = nil // under the race detector, Pebble sometimes panics on a bound that is empty but not nil
	}
	m.runs.SetBounds(lower, upper)
	m.singles.SetBounds(keys.from, keys.to)
	m.singles.First()
	var r run
	var key []byte
	for m.runs.First(); m.runs.Valid(); m.runs.Next() {
		first := m.runs.Key()[len(runPrefix):]
		if n.kindOf(first) < 0 || r.decode(m.runs.Value()) != nil {
			return false, fmt.Errorf("key %x: %w", m.runs.Key(), errBadRun)
		}
		id, _ := blockOf(first)
		for at := range positions(r.keys & id.within(keys.from, keys.to)) {
			if key = id.appendKey(key[:0], at); !m.singlesBelow(key) || !m.fn(key, r.values[at]) {
				return false, nil
			}
		}
	}
	return m.runs.Error() == nil && m.singlesBelow(nil), nil
}

// singlesBelow yields the single keys below end, or all if that is nil. It reports whether to continue.
func (m *merger) singlesBelow(end []byte) bool {
	it := m.singles
	for it.Valid() && (end == nil || bytes.Compare(it.Key(), end) < 0) {
		switch key := it.Key(); {
		case bytes.HasPrefix(key, []byte(runPrefix)):
			it.SeekGE(prefixEnd([]byte(runPrefix)))
		case bytes.Equal(key, m.hidden) || m.fn(key, it.Value()):
			it.Next()
		default:
			return false
		}
	}
	return it.Valid() || it.Error() == nil
}
