package kv

import (
	"bytes"
	"slices"
	"unsafe"
)

// Batch collects changes to a State. Later changes override earlier ones. Apply empties the batch, so that it
// can be reused. It is not safe for concurrent use.
type Batch struct {
	section           // takes the next change
	full    []section // the earlier changes of a large batch, which so grows without being copied
	recent  recentValues
	sources []source
	current int // index in sources of the current entry; its joined values follow it
	size    int // see Len
}

// section holds consecutive changes.
type section struct {
	ops  []operation
	data []byte // keys and copied values, concatenated
}

// sectionBytes is the size of its data at which a section is full.
const sectionBytes = 3 << 20

// operation is one change. key and value are lengths in bytes.
type operation struct {
	kind operationKind
	// If repeats is above 0, the value is that in slot repeats-1 of recentValues.
	repeats    uint8
	key, value uint32
	// If source is above 0, the value lies at offset in Batch.sources[source-1]. Any other follows the key in its
	// section's data.
	source, offset uint32
}

// recentValues has the last values that a batch has copied after its first section. The copies of a message have the
// same few values, which a large batch thus holds only once.
type recentValues struct {
	slots [4][]byte
	next  int
}

func (r *recentValues) add(value []byte) {
	r.slots[r.next] = value
	r.next = (r.next + 1) % len(r.slots)
}

// find returns the slot of a value plus 1, or 0 if there is none.
func (r *recentValues) find(value []byte) uint8 {
	return uint8(1 + slices.IndexFunc(r.slots[:], func(v []byte) bool { return bytes.Equal(v, value) }))
}

// source is memory that values are borrowed from: the data of a log entry, or a value that was joined from several.
type source struct {
	data   []byte
	entry  Piece   // describes all of data, if data is an entry
	pieces []Piece // the origins of data, if it is a joined value
}

// Piece records that the Length bytes at offset At of a joined value are a copy of those at Offset in the data
// of the log entry (Index, Term). It is an alias, so that callers can declare the same type without importing
// this package.
type Piece = struct {
	At, Length  int
	Index, Term uint64
	Offset      int
}

type operationKind uint8

const (
	opPut         operationKind = iota
	opInsert                    // a put of a key that does not exist
	opDelete                    // has no value
	opDeleteRange               // the range from key up to value
)

// NewBatch returns an empty batch.
func (s *State) NewBatch() *Batch { return &Batch{} }

// Put sets key to value. Both are copied.
func (b *Batch) Put(key, value []byte) { b.add(opPut, key, value) }

// Insert is like Put, but the key must not exist. If it is deleted again before the next spill, neither change
// reaches Pebble.
func (b *Batch) Insert(key, value []byte) { b.add(opInsert, key, value) }

// Delete removes key if it exists. The key is copied.
func (b *Batch) Delete(key []byte) { b.add(opDelete, key, nil) }

// DeleteRange removes all keys start <= key < end. Both are copied.
func (b *Batch) DeleteRange(start, end []byte) {
	b.add(opDeleteRange, start, end)
}

// From declares that the following changes come from the committed log entry with the given data. A value that
// is a subslice of data is then not copied, and a state that has a Log may store a reference to it. data must
// not change until the batch is emptied.
//
// From also allows the state to store numbered keys in runs, from this batch on. Earlier releases can read
// neither runs nor references.
func (b *Batch) From(index, term uint64, data []byte) {
	b.current = len(b.sources)
	b.sources = append(b.sources, source{data: data, entry: Piece{Length: len(data), Index: index, Term: term}})
}

// Origin returns the position of part in the entry of the latest From, as a piece with At 0. ok is false if
// part is not a subslice of that entry's data.
func (b *Batch) Origin(part []byte) (piece Piece, ok bool) {
	if len(b.sources) == 0 {
		return piece, false
	}
	e := &b.sources[b.current]
	offset, ok := offsetIn(e.data, part)
	return Piece{Length: len(part), Index: e.entry.Index, Term: e.entry.Term, Offset: offset}, ok
}

// Joined declares that whole contains copies of pieces of the current entry and earlier ones. Until the next
// From, a value that is a subslice of whole is treated like a subslice of the entry. The pieces must ascend and
// not overlap, but may leave gaps. Neither argument may change until the batch is emptied.
func (b *Batch) Joined(whole []byte, pieces []Piece) {
	if len(b.sources) > 0 && len(pieces) > 0 {
		b.sources = append(b.sources, source{data: whole, pieces: pieces})
	}
}

// hasJoined reports whether the batch borrows from a joined value, whose owner may reuse it as soon as Apply returns.
func (b *Batch) hasJoined() bool {
	return slices.ContainsFunc(b.sources, func(s source) bool { return s.pieces != nil })
}

func (b *Batch) add(kind operationKind, key, value []byte) {
	if len(b.data) >= sectionBytes {
		b.full = append(b.full, b.section)
		b.section = section{make([]operation, 0, len(b.ops)*17/16), make([]byte, 0, sectionBytes*17/16)}
	}
	op := operation{kind: kind, key: uint32(len(key)), value: uint32(len(value))}
	b.size += len(key) + len(value)
	b.data = append(b.data, key...)
	for i := b.current; i < len(b.sources) && op.source == 0 && kind != opDeleteRange; i++ {
		if offset, ok := offsetIn(b.sources[i].data, value); ok {
			op.source = uint32(i + 1)
			op.offset = uint32(offset)
		}
	}
	if op.source == 0 && len(b.full) > 0 {
		op.repeats = b.recent.find(value)
	}
	b.ops = append(b.ops, op)
	if op.source > 0 || op.repeats > 0 {
		return
	}
	b.data = append(b.data, value...)
	if len(b.full) > 0 {
		b.recent.add(b.data[len(b.data)-len(value):])
	}
}

// offsetIn reports whether part is a non-empty subslice of whole, and at which offset it starts.
func offsetIn(whole, part []byte) (offset int, ok bool) {
	if len(part) == 0 || len(part) > len(whole) {
		return 0, false
	}
	// The addresses only suggest an offset. The comparison of pointers proves it.
	at := uintptr(unsafe.Pointer(&part[0])) - uintptr(unsafe.Pointer(&whole[0]))
	return int(at), at <= uintptr(len(whole)-len(part)) && &whole[at] == &part[0]
}

// Empty reports whether the batch has no changes.
func (b *Batch) Empty() bool { return len(b.ops) == 0 }

// Len returns the size of the keys and values in the batch, in bytes.
func (b *Batch) Len() int { return b.size }

// Reset empties the batch.
func (b *Batch) Reset() {
	clear(b.sources)
	b.ops = b.ops[:0]
	b.data = b.data[:0]
	b.sources = b.sources[:0]
	b.current = 0
	b.size = 0
	b.full = nil
	b.recent = recentValues{}
	if cap(b.data) > 4*bufferBytes {
		b.ops, b.data = nil, nil
	}
}

// Changes receives changes in order. *Batch implements it. Keys and values are valid only during the call.
type Changes interface {
	Put(key, value []byte)
	Insert(key, value []byte)
	Delete(key []byte)
	DeleteRange(start, end []byte)
}

// Replay passes all changes of the batch to to, in order. The batch keeps them.
func (b *Batch) Replay(to Changes) {
	b.each(func(op *operation, key, value []byte) {
		switch op.kind {
		case opPut:
			to.Put(key, value)
		case opInsert:
			to.Insert(key, value)
		case opDelete:
			to.Delete(key)
		case opDeleteRange:
			to.DeleteRange(key, value)
		}
	})
}

// each calls fn for every operation, in order. key and value are borrowed for the call.
func (b *Batch) each(fn func(op *operation, key, value []byte)) {
	var recent recentValues
	for i := range b.full {
		b.eachIn(&b.full[i], &recent, fn)
		if i == 0 {
			recent = recentValues{}
		}
	}
	b.eachIn(&b.section, &recent, fn)
}

func (b *Batch) eachIn(s *section, recent *recentValues, fn func(op *operation, key, value []byte)) {
	rest := s.data
	for i := range s.ops {
		op := &s.ops[i]
		key := rest[:op.key:op.key]
		rest = rest[op.key:]
		switch {
		case op.source > 0:
			fn(op, key, b.sources[op.source-1].data[op.offset:][:op.value:op.value])
		case op.repeats > 0:
			fn(op, key, recent.slots[op.repeats-1])
		default:
			value := rest[:op.value:op.value]
			rest = rest[op.value:]
			recent.add(value)
			fn(op, key, value)
		}
	}
}
