package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// While a log entry is being applied, components change only memory. They add the changed objects to dirty lists,
// and queue deletions with the methods named delete*. At the end of the entry, Machine.flush sends the queued
// deletions and then the dirty objects to the store. Only code that runs in flush may call put, insert, save, write
// and deleteNow, which reach the store at once.

// writer passes an entry's changes to the store, and adds each to the digest. The digest is a running hash of
// all changes, which nodes compare to detect a replica that has diverged. Every component may use the writer's
// buffers and queue deletions in it.
type writer struct {
	group    uint16         // the Raft group, which is the prefix of all keys
	out      Changes        // receives the changes of the current entry
	digest   uint64         // the digest as of the last completed entry
	hash     *xxhash.Digest // hashes the current entry's changes, seeded with digest
	unhashed []byte         // the latest changes, which hash has not seen yet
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

// markDirty adds x to a list of changed objects, at most once in each entry. p is the bookkeeping of the stored
// record that has changed. It is a separate argument because some objects are stored as two records, each with
// its own list.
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

// finishDeletion queues the deletion of the key that the caller has just appended to wr.deletions.keys, by
// recording where that key ends.
func (wr *writer) finishDeletion() {
	wr.deletions.ends = append(wr.deletions.ends, len(wr.deletions.keys))
}

func (wr *writer) deleteMessageKey(kind byte, inc command.Incarnation, seq uint64) {
	wr.deletions.keys = keys.AppendNumbered(wr.deletions.keys, wr.group, kind, inc, seq)
	wr.finishDeletion()
}

func (wr *writer) deleteDeliveryKey(s *subscription, seq uint64) {
	wr.deletions.keys = appendDeliveryKey(wr.deletions.keys, wr.group, s, seq)
	wr.finishDeletion()
}

func (wr *writer) deleteNumbered(kind byte, id, number uint64) {
	wr.deletions.keys = keys.AppendNumbered(wr.deletions.keys, wr.group, kind, id, number)
	wr.finishDeletion()
}

func (wr *writer) deleteOutcomeKey(id command.SessionID, number uint64) {
	wr.deletions.keys = keys.AppendOutcome(wr.deletions.keys, wr.group, id, number)
	wr.finishDeletion()
}

// deleteUnder queues the deletion of all keys of a kind that start with id.
func (wr *writer) deleteUnder(kind byte, id uint64) {
	from := keys.AppendID(nil, wr.group, kind, id)
	wr.deleteRange(from, keys.PrefixEnd(from))
}

// keyRange is the range from <= key < to.
type keyRange struct{ from, to []byte }

// deleteRange queues the deletion of the keys from <= key < to. It does not copy from and to, so the caller
// must not reuse them. Keys that the same entry writes in that range survive, because deletions are applied
// first.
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
	wr.addToDigest(opPut, key, value)
	wr.out.Put(key, value)
}

// insert is like put, but the key must not exist yet. That lets the store skip both the write and the deletion
// if the key is deleted again while the write is still buffered in memory.
func (wr *writer) insert(key, value []byte) {
	wr.addToDigest(opPut, key, value)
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

// deleteNow deletes a key at once instead of queueing the deletion, and adds the change to the digest.
func (wr *writer) deleteNow(key []byte) {
	wr.addToDigest(opDelete, key, nil)
	wr.out.Delete(key)
}

// Each write to the hash has a cost of its own, so small changes are collected until they have maxUnhashed bytes. A
// value above maxUnhashedValue bytes is not worth copying.
const (
	maxUnhashed      = 2048
	maxUnhashedValue = 256
)

// beginDigest starts the hash of an entry's changes.
func (wr *writer) beginDigest() {
	wr.hash.ResetWithSeed(wr.digest)
	wr.unhashed = wr.unhashed[:0]
}

// addToDigest hashes one change. The lengths are included, so that the boundary between key and value counts
// too.
func (wr *writer) addToDigest(op byte, key, value []byte) {
	b := append(wr.unhashed, op)
	b = binary.BigEndian.AppendUint16(b, uint16(len(key)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(value)))
	b = append(b, key...)
	if len(value) > maxUnhashedValue || len(b) > maxUnhashed {
		_, _ = wr.hash.Write(b) // a hash never fails
		_, _ = wr.hash.Write(value)
		wr.unhashed = b[:0]
		return
	}
	wr.unhashed = append(b, value...)
}

// endDigest sets the digest to the hash of all changes since beginDigest.
func (wr *writer) endDigest() {
	_, _ = wr.hash.Write(wr.unhashed)
	wr.digest = wr.hash.Sum64()
}

// write brings the stored record of one dirty object up to date, and clears its dirty flag. If the object is
// gone, it deletes the key. Otherwise it stores the bytes that value appends to dst.
func (wr *writer) write(o *persistence, key []byte, value func(dst []byte) []byte) {
	o.marked = false
	wr.keyBuf = key
	switch {
	case !o.gone:
		wr.valueBuf = value(wr.valueBuf[:0])
		wr.save(o.stored, key, wr.valueBuf)
		o.stored = true
	case o.stored:
		wr.deleteNow(key)
		o.stored = false
	}
}

// flushDeletions sends the queued deletions to the store.
func (wr *writer) flushDeletions() {
	d := &wr.deletions
	at := 0
	for _, end := range d.ends {
		wr.deleteNow(d.keys[at:end])
		at = end
	}
	d.keys, d.ends = d.keys[:0], d.ends[:0]
	for _, r := range d.ranges {
		wr.addToDigest(opDeleteRange, r.from, r.to)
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

// putOverlay writes a message's overlay: the annotations that are merged over its own when it is delivered.
func (wr *writer) putOverlay(inc command.Incarnation, seq uint64, overlay []byte) {
	wr.put(wr.messageKey(keys.Overlay, inc, seq), overlay)
}

func (wr *writer) deleteGroupKey(kind byte, s *subscription, id uint32) {
	wr.deletions.keys = keys.AppendGroup(wr.deletions.keys, wr.group, kind, s.id, id)
	wr.finishDeletion()
}

// deleteRun queues the deletion of the records and bodies of a run of messages that a purge or deletion has
// dropped, and empties the run. A long run is deleted as two key ranges, and a short one key by key.
func (wr *writer) deleteRun(r *droppedRun) {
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
