package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// writer passes an entry's changes to the disk and keeps their digest. Every component may use its buffers and
// queue deletions in it.
type writer struct {
	group    uint16         // the prefix of all keys
	out      Changes        // of this entry
	digest   uint64         // after the last entry
	hash     *xxhash.Digest // of this entry
	keyBuf   []byte         // scratch
	valueBuf []byte         // scratch

	deletions deletions
}

// deletions lists the keys that the current entry deletes. flush deletes them before it writes anything.
type deletions struct {
	// keys holds the keys to delete, concatenated, and ends holds the offset at which each one ends.
	keys   []byte
	ends   []int
	ranges []keyRange
}

// persistence is the bookkeeping of an object that is stored under its own key.
type persistence struct {
	marked bool // is in a dirty list
	stored bool // has a key on disk
	gone   bool // removed, so its key must be deleted
}

// markDirty adds x to a list of changed objects, at most once in each entry. p tracks the record of x that has changed.
func markDirty[T any](list *[]*T, x *T, p *persistence) {
	if !p.marked {
		p.marked, *list = true, append(*list, x)
	}
}

// key, idKey and messageKey build a key in keyBuf. It is valid until the next one is built.
func (wr *writer) key(kind byte) []byte {
	wr.keyBuf = keys.Append(wr.keyBuf[:0], wr.group, kind)
	return wr.keyBuf
}

func (wr *writer) idKey(kind byte, id uint64) []byte {
	wr.keyBuf = keys.AppendID(wr.keyBuf[:0], wr.group, kind, id)
	return wr.keyBuf
}

func (wr *writer) messageKey(kind byte, inc command.Incarnation, seq uint64) []byte {
	wr.keyBuf = keys.AppendNumbered(wr.keyBuf[:0], wr.group, kind, inc, seq)
	return wr.keyBuf
}

// deleteKey queues the deletion of the key that the caller has just appended to wr.deletions.keys.
func (wr *writer) deleteKey() {
	wr.deletions.ends = append(wr.deletions.ends, len(wr.deletions.keys))
}

func (wr *writer) deleteMessageKey(kind byte, inc command.Incarnation, seq uint64) {
	wr.deletions.keys = keys.AppendNumbered(wr.deletions.keys, wr.group, kind, inc, seq)
	wr.deleteKey()
}

func (wr *writer) deleteDeliveryKey(s *subscription, seq uint64) {
	wr.deletions.keys = appendDeliveryKey(wr.deletions.keys, wr.group, s, seq)
	wr.deleteKey()
}

func (wr *writer) deleteNumbered(kind byte, id, number uint64) {
	wr.deletions.keys = keys.AppendNumbered(wr.deletions.keys, wr.group, kind, id, number)
	wr.deleteKey()
}

func (wr *writer) deleteOutcomeKey(id command.SessionID, number uint64) {
	wr.deletions.keys = keys.AppendOutcome(wr.deletions.keys, wr.group, id, number)
	wr.deleteKey()
}

// deleteUnder queues the deletion of all keys of a kind that start with id.
func (wr *writer) deleteUnder(kind byte, id uint64) {
	from := keys.AppendID(nil, wr.group, kind, id)
	wr.deleteRange(from, keys.PrefixEnd(from))
}

// keyRange is the range from <= key < to.
type keyRange struct{ from, to []byte }

// deleteRange queues the deletion of a range, and keeps the slices. The entry's writes are applied after it.
func (wr *writer) deleteRange(from, to []byte) {
	wr.deletions.ranges = append(wr.deletions.ranges, keyRange{from, to})
}

// The kinds of change, as they are hashed into the digest.
const (
	opPut = 1 + iota
	opDelete
	opDeleteRange
)

// put writes a key and adds the change to the digest.
func (wr *writer) put(key, value []byte) {
	wr.sum(opPut, key, value)
	wr.out.Put(key, value)
}

// insert is like put for a key that does not exist yet. If the key is deleted soon, the store may then never
// write it.
func (wr *writer) insert(key, value []byte) {
	wr.sum(opPut, key, value)
	wr.out.Insert(key, value)
}

// save calls put if the key is already stored, and otherwise insert.
func (wr *writer) save(stored bool, key, value []byte) {
	if stored {
		wr.put(key, value)
	} else {
		wr.insert(key, value)
	}
}

func (wr *writer) del(key []byte) {
	wr.sum(opDelete, key, nil)
	wr.out.Delete(key)
}

func (wr *writer) sum(op byte, key, value []byte) {
	var head [7]byte
	head[0] = op
	binary.BigEndian.PutUint16(head[1:], uint16(len(key)))
	binary.BigEndian.PutUint32(head[3:], uint32(len(value)))
	_, _ = wr.hash.Write(head[:]) // a hash never fails
	_, _ = wr.hash.Write(key)
	_, _ = wr.hash.Write(value)
}

// write flushes one object: it deletes the key if the object is gone, and otherwise stores its value.
func (wr *writer) write(o *persistence, key []byte, value func(dst []byte) []byte) {
	o.marked = false
	wr.keyBuf = key
	switch {
	case !o.gone:
		wr.valueBuf = value(wr.valueBuf[:0])
		wr.save(o.stored, key, wr.valueBuf)
		o.stored = true
	case o.stored:
		wr.del(key)
		o.stored = false
	}
}

func (wr *writer) flushDeletions() {
	d := &wr.deletions
	at := 0
	for _, end := range d.ends {
		wr.del(d.keys[at:end])
		at = end
	}
	d.keys, d.ends = d.keys[:0], d.ends[:0]
	for _, r := range d.ranges {
		wr.sum(opDeleteRange, r.from, r.to)
		wr.out.DeleteRange(r.from, r.to)
	}
	d.ranges = resetList(d.ranges)
}

// resetList empties a dirty list for the next entry. It frees a list that a rare large entry has grown, and
// otherwise clears it so that it keeps no objects alive.
func resetList[T any](list []T) []T {
	if cap(list) > 4096 {
		return nil
	}
	clear(list)
	return list[:0]
}

func (wr *writer) putOverlay(inc command.Incarnation, seq uint64, overlay []byte) {
	wr.put(wr.messageKey(keys.Overlay, inc, seq), overlay)
}

func (wr *writer) deleteGroupKey(s *subscription, id uint32) {
	wr.deletions.keys = keys.AppendGroup(wr.deletions.keys, wr.group, s.id, id)
	wr.deleteKey()
}

// endRun queues the deletion of a run's keys, and resets the run.
func (wr *writer) endRun(r *run) {
	inc := r.address.inc
	if r.messages < minRun {
		for _, seq := range r.first[:r.messages] {
			wr.deleteMessageKey(keys.Message, inc, seq)
			wr.deleteMessageKey(keys.Body, inc, seq)
		}
	} else {
		for _, kind := range []byte{keys.Message, keys.Body} {
			wr.deleteRange(keys.AppendNumbered(nil, wr.group, kind, inc, r.low),
				keys.AppendNumbered(nil, wr.group, kind, inc, r.high))
		}
	}
	r.messages = 0
}
