package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// Log is what a State needs of the log in order to leave values there. *wal.Log implements it.
type Log interface {
	// Locate finds the data of an entry that is synced: its segment's path and number, and the offset in that file.
	// The log must never change those bytes while the file has another name.
	Locate(index, term uint64) (path string, segment uint64, offset int64, ok bool)
	// ActiveSegment is the number of the segment that is being appended to.
	ActiveSegment() uint64
}

// Layout tells a State what it may assume about its keys. The zero value assumes nothing.
type Layout struct {
	// Bulk begins the keys whose values may stay in the log. It must be the same whenever a state is opened with a Log.
	Bulk []byte
	// MinBulkBytes is the size of the smallest value that stays in the log, 256 if 0.
	MinBulkBytes int
	// Numbered lists prefixes under which all keys have the same length and end in a big-endian number of 8 bytes.
	// Deletions of consecutive numbers are then stored as one range.
	Numbered [][]byte
}

// defaultMinBulkBytes is Layout.MinBulkBytes if that is 0. Below it, a reference would save little, and would cost a
// system call to follow.
const defaultMinBulkBytes = 256

// linker turns values that are part of a log entry into references, and links the entry's segment into the state's
// directory as a value file. State.mu guards it.
type linker struct {
	values *valueFiles
	log    Log // nil: every value is stored in Pebble
	layout Layout
	random func() uint64

	// newest has all value files, each with the applied index that added its last reference; 0 if that was before Open.
	newest map[uint64]uint64
	nextID uint64
	// segment is the log segment that was linked last, and file its value file; 0 if the link failed. A file from
	// before Open gets no new references: in a copied directory it is no longer the file that the log appends to.
	segment, file uint64
	// changed is the last applied index that changed a key under Layout.Bulk.
	changed uint64
	// unsynced is set while the name of a value file may not be durable. It is not guarded by State.mu.
	unsynced atomic.Bool

	encoded []byte // scratch
}

// open finds the value files that exist.
func (l *linker) open(values *valueFiles, opts *StateOptions) error {
	l.values, l.log, l.layout, l.random = values, opts.Log, opts.Layout, opts.Random
	l.layout.MinBulkBytes = cmp.Or(l.layout.MinBulkBytes, defaultMinBulkBytes)
	if len(l.layout.Bulk) == 0 || l.random == nil {
		l.log = nil
	}
	ids, err := values.list()
	l.newest, l.nextID = make(map[uint64]uint64, len(ids)), 1
	for _, id := range ids {
		l.newest[id], l.nextID = 0, max(l.nextID, id+1)
	}
	return err
}

// note records that an operation of the batch with the index applied may change references.
func (l *linker) note(op *operation, key []byte, applied uint64) {
	if l.changed != applied && (op.kind == opDeleteRange || bytes.HasPrefix(key, l.layout.Bulk)) {
		l.changed = applied
	}
}

// store returns what is to be stored for a value that is part of entry e, at entryOffset: a reference if possible, and
// otherwise the value. A reference is valid until the next call. The state's first reference puts the marker into to.
func (l *linker) store(to *buffer, group uint16, key, value []byte, e *source, entryOffset int, applied uint64) []byte {
	if l.log == nil || len(value) < l.layout.MinBulkBytes || !bytes.HasPrefix(key, l.layout.Bulk) {
		return value
	}
	if !e.located {
		e.located = true
		e.file, e.offset = l.fileOf(e)
	}
	offset := e.offset + int64(entryOffset)
	if e.file == 0 || offset+int64(len(value)) > math.MaxInt32 {
		return value
	}
	m := l.values.marker.Load()
	if m == nil {
		m = &marker{prefix: l.layout.Bulk}
		binary.LittleEndian.PutUint64(m.mark[:], l.random())
		to.put(markerKey(group), append(m.mark[:], m.prefix...), false)
		l.values.marker.Store(m)
	}
	l.newest[e.file] = applied
	l.encoded = m.encode(l.encoded[:0], &reference{
		file: e.file, offset: uint32(offset), length: uint32(len(value)), crc: crc32.Checksum(value, castagnoli),
		index: e.index, entryOffset: uint32(entryOffset),
	})
	return l.encoded
}

// fileOf returns the value file that holds an entry, and the offset of the entry's data in it. The file is 0 if there
// can be none.
func (l *linker) fileOf(e *source) (file uint64, offset int64) {
	path, segment, offset, ok := l.log.Locate(e.index, e.term)
	if !ok {
		return 0, 0
	}
	if segment != l.segment {
		l.segment, l.file = segment, l.link(path)
	}
	return l.file, offset
}

// link gives a log segment a second name, as a new value file. It returns 0 if the disk is full, or if the file
// system has no hard links or does not count them. The log relies on that count to see that it must not reuse the file.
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

// forget stops adding references to a file, unless one was added above the applied index upTo.
func (l *linker) forget(id, upTo uint64) bool {
	if l.newest[id] > upTo {
		return false
	}
	if l.file == id {
		l.segment, l.file = 0, 0
	}
	return true
}

// active returns the value file that is the log's active segment, or 0.
func (l *linker) active() uint64 {
	if l.log == nil || l.segment != l.log.ActiveSegment() {
		return 0
	}
	return l.file
}
