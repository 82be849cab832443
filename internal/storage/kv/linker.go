package kv

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"sort"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Log is what a State needs of the log in order to leave values there. *wal.Log implements it.
type Log interface {
	// Locate finds the data of a synced entry: its segment's path and number, and the offset in that file. The
	// log must never change those bytes while the file has another hard link.
	Locate(index, term uint64) (path string, segment uint64, offset int64, ok bool)
	// ActiveSegment is the number of the segment that is being appended to.
	ActiveSegment() uint64
}

// Layout tells a State what it may assume about its keys. The zero value assumes nothing.
type Layout struct {
	// Bulk lists the prefixes of the keys whose values may stay in the log, in ascending order. A state keeps the list
	// that it had when it stored its first reference.
	Bulk [][]byte
	// MinBulkBytes is the size of the smallest value that stays in the log, 256 if 0.
	MinBulkBytes int
	// Numbered lists the keys that are buffered in blocks, and stored in runs. A state keeps the list that it had when
	// runs were first allowed; see [Batch.From].
	Numbered []Numbered
}

// defaultMinBulkBytes is Layout.MinBulkBytes if that is 0. Below it, a reference would save little, and would cost a
// system call to follow.
const defaultMinBulkBytes = 256

// linker turns values that are part of a log entry into references, and links the entry's segment into the state's
// directory as a value file. State.mu guards it.
type linker struct {
	values *valueFiles
	log    Log // if nil, every value is stored in Pebble
	layout Layout
	random func() uint64

	// newest maps each value file to the applied index that added its latest reference, or to 0 if that was
	// before Open.
	newest map[uint64]uint64
	nextID uint64
	// linked maps each segment that was linked since Open to its value file, or to 0 if linking failed. Older
	// value files get no new references, because in a copied directory they are no longer the files that the
	// log appends to.
	linked map[uint64]uint64
	// parts has the places of recent large entries. The log may be truncated above the first parts
	// of a large command before the last one arrives.
	parts recentParts
	// before and applied are the applied indexes before and after the current batch. located caches the batch's
	// latest lookup of an entry.
	before, applied uint64
	located         locatedEntry
	// changed is the last applied index that changed a key under Layout.Bulk, and released the last that may have
	// deleted or replaced one.
	changed, released uint64
	// unsynced is set while the name of a value file may not be durable. It is not guarded by State.mu.
	unsynced atomic.Bool

	// Scratch space.
	extents []extent
	encoded []byte
}

// locatedEntry is the value file of a log entry, 0 if it has none, and the offset of the entry's data in it.
type locatedEntry struct {
	index, segment, file uint64
	offset               int64
}

// open finds the value files that exist.
func (l *linker) open(values *valueFiles, opts *StateOptions) error {
	l.values = values
	l.log = opts.Log
	l.layout = opts.Layout
	l.random = opts.Random
	l.layout.MinBulkBytes = cmp.Or(l.layout.MinBulkBytes, defaultMinBulkBytes)
	if len(l.layout.Bulk) == 0 || l.random == nil {
		l.log = nil
	}
	if m := values.marker.Load(); m != nil {
		l.layout.Bulk = m.prefixes
	}
	l.linked = map[uint64]uint64{}
	ids, err := values.list()
	l.newest, l.nextID = make(map[uint64]uint64, len(ids)), 1
	for _, id := range ids {
		l.newest[id], l.nextID = 0, max(l.nextID, id+1)
	}
	return err
}

// begin starts a batch that takes the applied index from before to applied.
func (l *linker) begin(before, applied uint64) {
	l.before = before
	l.applied = applied
	l.located = locatedEntry{}
	if cap(l.encoded) > bufferBytes {
		l.encoded = nil
	}
}

// note records that an operation of the batch may change references.
func (l *linker) note(op *operation, key []byte) {
	noted := l.released == l.applied || (l.changed == l.applied && op.kind == opInsert)
	if noted || (op.kind != opDeleteRange && !hasAnyPrefix(key, l.layout.Bulk)) {
		return
	}
	l.changed = l.applied
	if op.kind != opInsert {
		l.released = l.applied
	}
}

// store returns the bytes to store for a value that lies at offset in from: references if possible, and
// otherwise the value itself. The result is valid until the next call. For the state's first reference, store
// also puts the marker into the buffer to.
func (l *linker) store(to *buffer, group uint16, key, value []byte, from *source, offset int) []byte {
	if !l.mayLink(key, value) {
		return value
	}
	defer func() { clear(l.extents) }()
	referred := l.split(value, from, offset)
	if written := l.writeLargeLiterals(); !referred && !written {
		return value
	}
	m := l.values.marker.Load()
	if m == nil {
		m = &marker{prefixes: l.layout.Bulk}
		binary.LittleEndian.PutUint64(m.mark[:], l.random())
		to.put(markerKey(group), m.stored(), false)
		l.values.marker.Store(m)
	}
	l.encoded = m.encode(l.encoded[:0], l.extents)
	return l.encoded
}

// mayLink reports whether a value is of a kind and size that can be in a value file.
func (l *linker) mayLink(key, value []byte) bool {
	return l.log != nil && len(value) >= l.layout.MinBulkBytes && hasAnyPrefix(key, l.layout.Bulk)
}

// split fills l.extents for a value that lies at offset in from. It reports whether there is a reference among them.
func (l *linker) split(value []byte, from *source, offset int) bool {
	pieces := []Piece{from.entry}
	if all := from.pieces; all != nil {
		pieces = all[sort.Search(len(all), func(i int) bool { return all[i].At+all[i].Length > offset }):]
	}
	l.extents = l.extents[:0]
	done := 0 // bytes of value that the extents cover
	for i := 0; i < len(pieces) && pieces[i].At < offset+len(value); i++ {
		p := &pieces[i]
		start, end := max(p.At-offset, 0), min(p.At+p.Length-offset, len(value))
		r, ok := l.refer(value[start:end], p, p.Offset+offset+start-p.At, from)
		if !ok {
			continue
		}
		if start > done {
			l.extents = append(l.extents, extent{literal: value[done:start]})
		}
		l.extents, done = append(l.extents, extent{reference: r}), end
	}
	if done < len(value) {
		l.extents = append(l.extents, extent{literal: value[done:]})
	}
	return done > 0
}

// refer returns a reference to data, which lies at entryOffset in the entry of p. ok is false if there can be none.
func (l *linker) refer(data []byte, p *Piece, entryOffset int, from *source) (r reference, ok bool) {
	if len(data) < l.layout.MinBulkBytes {
		return r, false
	}
	e := &l.located
	fresh := e.index != p.Index
	if fresh {
		*e = l.locate(p.Index, p.Term)
	}
	if e.file == 0 {
		return r, false
	}
	if len(data) >= minPartBytes {
		l.parts.add(*e)
	}
	if fresh || from.pieces != nil {
		l.newest[e.file] = l.applied
		l.values.windows.settle(e.file, e.offset+int64(p.Offset+p.Length))
	}
	offset := e.offset + int64(entryOffset)
	return reference{
		file: e.file, offset: uint32(offset), length: uint32(len(data)), crc: crc32.Checksum(data, castagnoli),
		index: p.Index, entryOffset: uint32(entryOffset),
	}, offset+int64(len(data)) <= math.MaxInt32
}

// locate finds the value file of an entry. It links the segment only for an entry of the current batch, because
// the log may be recycling the segment of an earlier entry at this very moment.
func (l *linker) locate(index, term uint64) locatedEntry {
	path, segment, offset, ok := l.log.Locate(index, term)
	if !ok {
		if part := l.parts.find(index); part.file != 0 && l.linked[part.segment] == part.file {
			return part
		}
		return locatedEntry{index: index}
	}
	file, known := l.linked[segment]
	if !known && index > l.before {
		maps.DeleteFunc(l.linked, func(_, file uint64) bool { return file == 0 })
		file = l.link(path)
		l.linked[segment] = file
	}
	return locatedEntry{index, segment, file, offset}
}

// link hard-links a log segment as a new value file. It returns 0 if the disk is full, or if the file system
// has no hard links or does not count them. The log relies on that count to see that it must not reuse the
// file.
func (l *linker) link(segment string) (id uint64) {
	id, l.nextID = l.nextID, l.nextID+1
	files, path := l.values.fs, l.values.path(id)
	if files.Link(segment, path) != nil {
		return 0
	}
	if info, err := files.Stat(segment); err != nil || fsys.Links(info) < 2 {
		_ = files.Remove(path) // if it stays, the next start finds it unused
		return 0
	}
	l.newest[id] = 0
	l.unsynced.Store(true)
	return id
}

// syncNames makes the names of all value files durable. It is called before references can reach Pebble.
func (l *linker) syncNames() error {
	if !l.unsynced.Swap(false) {
		return nil
	}
	return fsys.SyncDir(l.values.fs, l.values.dir)
}

// forget stops adding references to a file, so that it can be removed. It does nothing and returns false if the
// file gained a reference after the applied index upTo.
func (l *linker) forget(id, upTo uint64) bool {
	if l.newest[id] > upTo {
		return false
	}
	maps.DeleteFunc(l.linked, func(_, file uint64) bool { return file == id })
	return true
}

// active returns the value file that is the log's active segment, or 0.
func (l *linker) active() uint64 {
	if l.log == nil {
		return 0
	}
	return l.linked[l.log.ActiveSegment()]
}
