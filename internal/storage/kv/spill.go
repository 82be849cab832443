package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// maxRunValueBytes is the size of the largest value in a run. Every change of a run writes all of its values again.
	maxRunValueBytes = 512
	// minNewRun is the least number of new values for which a run is read or started. Fewer become single keys,
	// which are Pebble keys of their own.
	minNewRun = 4
	// minRangeKeys is the least number of consecutive single keys that are deleted as one range, and minRangeBlocks
	// that of whole blocks. A range costs Pebble's readers more than a single deletion does.
	minRangeKeys   = 32
	minRangeBlocks = 8
)

// spiller turns a buffer into a Pebble batch. One goroutine at a time uses it, and only after Pebble has all
// earlier buffers.
type spiller struct {
	db    *pebble.DB
	batch *pebble.Batch

	from     *buffer
	runs     bool  // the state may have runs
	err      error // the first error of the batch
	toDelete consecutiveKeys

	// Scratch space.
	order        []*blockChanges
	run          loadedRun
	key, encoded []byte
}

// consecutiveKeys describes count keys with the same stem, whose numbers start at first.
type consecutiveKeys struct {
	stem         []byte
	first, count uint64
}

// errReadingRun marks those errors of write that come from reading Pebble, and not from the batch.
var errReadingRun = errors.New("reading a run of values")

// write adds the changes of b to the batch. Other goroutines may read b meanwhile.
func (w *spiller) write(b *buffer, runs bool) error {
	w.from = b
	w.runs = runs
	w.err = nil
	for _, r := range b.ranges { // ranges go first, because the buffer's other changes are newer
		w.deleteRange(r.from, r.to)
	}
	for _, c := range b.sorted() {
		w.key = append(w.key[:0], c.key...)
		if c.deleted {
			w.note(w.batch.Delete(w.key, nil))
		} else {
			w.note(w.batch.Set(w.key, c.value, nil))
		}
	}
	w.order = b.blocks.sorted(w.order[:0])
	for rest := w.order; len(rest) > 0 && w.err == nil; {
		n := deletedBlocks(rest)
		if n >= minRangeBlocks {
			w.deleteRange(rest[0].id.bytes(), append(rest[n-1].id.appendKey(nil, blockKeys-1), 0))
		} else {
			n = 1
			w.block(rest[0])
		}
		rest = rest[n:]
	}
	w.flushDeletions()
	clear(w.order)
	return w.err
}

func (w *spiller) note(err error) {
	if w.err == nil {
		w.err = err
	}
}

// deleteRange deletes the single keys from <= key < to, and the runs whose blocks start in that range. The run
// of a block that the range splits must be rewritten afterwards.
func (w *spiller) deleteRange(from, to []byte) {
	w.note(w.batch.DeleteRange(from, to, nil))
	if w.runs && w.from.numbering.overlaps(from, to) {
		w.note(w.batch.DeleteRange(appendRunKey(nil, from), appendRunKey(nil, to), nil))
	}
}

// deletedBlocks returns how many blocks at the start of sorted are consecutive, and deleted entirely.
func deletedBlocks(sorted []*blockChanges) (n int) {
	first := &sorted[0].id
	for n < len(sorted) && sorted[n].deleted == allKeys && bytes.Equal(sorted[n].id.stem(), first.stem()) &&
		sorted[n].id.number() == first.number()+uint64(n)*blockKeys {
		n++
	}
	return n
}

// block writes the changes of one block.
func (w *spiller) block(c *blockChanges) {
	var wasInRun, inRun uint64
	if w.runs {
		wasInRun, inRun = w.writeRun(c)
	}
	for at := range positions(c.present &^ inRun) {
		w.key = c.id.appendKey(w.key[:0], at)
		w.note(w.batch.Set(w.key, w.from.blocks.value(c, at), nil))
	}
	for at := range positions(c.deleted &^ wasInRun) {
		w.deleteNumbered(c.id.stem(), c.id.number()+uint64(at))
	}
}

// writeRun applies the changes of a block to its run. It returns the sets of changed keys that were in the run
// before, and that are in it now. The other changed keys are single keys.
func (w *spiller) writeRun(c *blockChanges) (was, is uint64) {
	var small uint64
	for at := range positions(c.present) {
		if len(w.from.blocks.value(c, at)) <= maxRunValueBytes {
			small |= 1 << at
		}
	}
	fresh, gone := small&^c.stored, w.from.inRanges(&c.id)
	worthRun := bits.OnesCount64(fresh) >= minNewRun
	if c.stored == 0 && !c.split && !worthRun {
		return 0, 0
	}
	r := &w.run
	r.keys = 0
	if (c.present&^c.stored)|gone != allKeys || (c.split && gone != allKeys) {
		if err := r.load(w.db, &c.id); err != nil {
			w.note(fmt.Errorf("%w: %w", errReadingRun, err))
			return 0, 0
		}
	}
	before := r.keys
	r.keys &^= gone
	changed := c.present | c.deleted
	was, is = r.keys&changed, r.keys&small
	if worthRun || r.keys != 0 {
		is |= fresh
	}
	r.keys = r.keys&^changed | is
	for at := range positions(is) {
		r.values[at] = w.from.blocks.value(c, at)
	}
	w.key = appendRunKey(w.key[:0], c.id.bytes())
	switch {
	case r.keys == 0 && before != 0:
		w.note(w.batch.Delete(w.key, nil))
	case r.keys != 0 && (r.keys != before || is != 0 || c.split):
		w.encoded = r.encode(w.encoded[:0])
		w.note(w.batch.Set(w.key, w.encoded, nil))
	}
	clear(r.values[:])
	return was, is
}

// deleteNumbered queues the deletion of a single numbered key, so that consecutive deletions can become one
// range.
func (w *spiller) deleteNumbered(stem []byte, number uint64) {
	d := &w.toDelete
	if d.count == 0 || number != d.first+d.count || !bytes.Equal(stem, d.stem) {
		w.flushDeletions()
		d.stem, d.first = append(d.stem[:0], stem...), number
	}
	d.count++
}

func (w *spiller) flushDeletions() {
	d := &w.toDelete
	key := func(dst []byte, i uint64) []byte {
		return binary.BigEndian.AppendUint64(append(dst, d.stem...), d.first+i)
	}
	if d.count >= minRangeKeys {
		w.note(w.batch.DeleteRange(key(nil, 0), append(key(nil, d.count-1), 0), nil))
	} else {
		for i := range d.count {
			w.key = key(w.key[:0], i)
			w.note(w.batch.Delete(w.key, nil))
		}
	}
	d.count = 0
}
