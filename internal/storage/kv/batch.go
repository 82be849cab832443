package kv

import "unsafe"

// Batch collects changes of a State; reuse it after Apply, which empties it. Later changes win over earlier ones. Not
// safe for concurrent use.
type Batch struct {
	ops      []operation
	data     []byte   // keys and values, one behind the other
	sources  []source // the last one is the current one
	borrowed int      // bytes of the values that are in sources instead of data
}

// operation is one change; key and value are lengths.
type operation struct {
	kind       operationKind
	key, value int
	// source is the position in Batch.sources, counted from 1, of the entry that holds the value at offset. If it is 0,
	// the value follows the key in Batch.data.
	source, offset int
}

// source is a log entry whose changes are in a batch.
type source struct {
	index, term uint64
	data        []byte
	// State.Apply sets these when it first needs them: the entry's value file (0: none), and the offset of data in it.
	located bool
	file    uint64
	offset  int64
}

type operationKind uint8

const (
	opPut         operationKind = iota
	opInsert                    // a put of a key that is not there
	opDelete                    // no value
	opDeleteRange               // from key to value
)

// NewBatch returns an empty batch.
func (s *State) NewBatch() *Batch { return &Batch{} }

// Put sets key to value. Both are copied.
func (b *Batch) Put(key, value []byte) { b.add(opPut, key, value) }

// Insert is Put for a key that is not there. If it is deleted again soon, neither reaches the disk.
func (b *Batch) Insert(key, value []byte) { b.add(opInsert, key, value) }

// Delete removes key, if it is there. The key is copied.
func (b *Batch) Delete(key []byte) { b.add(opDelete, key, nil) }

// DeleteRange removes all keys start <= key < end. Both are copied.
func (b *Batch) DeleteRange(start, end []byte) {
	b.add(opDeleteRange, start, end)
}

// From says that the following changes come from a log entry that is committed. A value that is a subslice of data is
// then not copied, and a state that has a Log may store a reference to it. data must not change until the batch is
// emptied.
func (b *Batch) From(index, term uint64, data []byte) {
	b.sources = append(b.sources, source{index: index, term: term, data: data})
}

func (b *Batch) add(kind operationKind, key, value []byte) {
	op := operation{kind: kind, key: len(key), value: len(value)}
	b.data = append(b.data, key...)
	if n := len(b.sources); n > 0 && kind != opDeleteRange {
		if offset, ok := offsetIn(b.sources[n-1].data, value); ok {
			op.source, op.offset, value = n, offset, nil
			b.borrowed += op.value
		}
	}
	b.ops, b.data = append(b.ops, op), append(b.data, value...)
}

// offsetIn reports whether part is a subslice of whole that is not empty, and where it begins.
func offsetIn(whole, part []byte) (offset int, ok bool) {
	if len(part) == 0 || len(part) > len(whole) {
		return 0, false
	}
	// The addresses only suggest an offset. The comparison of pointers proves it.
	at := uintptr(unsafe.Pointer(&part[0])) - uintptr(unsafe.Pointer(&whole[0]))
	return int(at), at <= uintptr(len(whole)-len(part)) && &whole[at] == &part[0]
}

// Empty reports that there is no change in the batch.
func (b *Batch) Empty() bool { return len(b.ops) == 0 }

// Len is the size of the keys and values in the batch, in bytes.
func (b *Batch) Len() int { return len(b.data) + b.borrowed }

// Reset empties the batch.
func (b *Batch) Reset() {
	clear(b.sources)
	b.ops, b.data, b.sources, b.borrowed = b.ops[:0], b.data[:0], b.sources[:0], 0
	if cap(b.data) > 4*bufferBytes {
		b.ops, b.data = nil, nil
	}
}

// Changes takes changes, in order; *Batch does. Keys and values are borrowed for the call.
type Changes interface {
	Put(key, value []byte)
	Insert(key, value []byte)
	Delete(key []byte)
	DeleteRange(start, end []byte)
}

// Replay gives all changes of the batch, in order, to another taker. The batch keeps them.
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
	rest := b.data
	for i := range b.ops {
		op := &b.ops[i]
		key := rest[:op.key:op.key]
		if rest = rest[op.key:]; op.source > 0 {
			fn(op, key, b.sources[op.source-1].data[op.offset:][:op.value:op.value])
			continue
		}
		fn(op, key, rest[:op.value:op.value])
		rest = rest[op.value:]
	}
}
