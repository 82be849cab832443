package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// writer passes an entry's changes to the disk and keeps the digest of them. Every part may use its buffers and note
// deletions in it.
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
	// gone holds the keys to be deleted, one after the other, and goneEnds their ends.
	gone     []byte
	goneEnds []int
	ranges   []keyRange
}

// object is the book-keeping of a thing with a key of its own.
type object struct {
	marked bool // stands in a list of dirty
	stored bool // has a key on disk
	gone   bool // forgotten: the key has to go
}

// mark says whether the object must be put into its list.
func (o *object) mark() bool {
	if o.marked {
		return false
	}
	o.marked = true
	return true
}

// deleteKey notes that the key built from the end of the last one on has to go.
func (wr *writer) deleteKey() {
	wr.deletions.goneEnds = append(wr.deletions.goneEnds, len(wr.deletions.gone))
}

func (wr *writer) deleteMessageKey(kind byte, inc command.Incarnation, seq uint64) {
	wr.deletions.gone = appendMessageKey(wr.deletions.gone, wr.group, kind, inc, seq)
	wr.deleteKey()
}

func (wr *writer) deleteDeliveryKey(s *subscription, seq uint64) {
	wr.deletions.gone = appendDeliveryKey(wr.deletions.gone, wr.group, s, seq)
	wr.deleteKey()
}

func (wr *writer) deleteNumbered(kind byte, id, number uint64) {
	wr.deletions.gone = appendNumberedKey(wr.deletions.gone, wr.group, kind, id, number)
	wr.deleteKey()
}

func (wr *writer) deleteOutcomeKey(id command.SessionID, number uint64) {
	wr.deletions.gone = appendOutcomeKey(wr.deletions.gone, wr.group, id, number)
	wr.deleteKey()
}

// deleteUnder notes that all keys of a kind that begin with id have to go.
func (wr *writer) deleteUnder(kind byte, id uint64) {
	from := appendIDKey(nil, wr.group, kind, id)
	wr.deleteRange(from, after(from))
}

// keyRange are the keys from <= key < to.
type keyRange struct{ from, to []byte }

// deleteRange notes that all keys of a range have to go; the slices are kept. Puts of the same entry come later.
func (wr *writer) deleteRange(from, to []byte) {
	wr.deletions.ranges = append(wr.deletions.ranges, keyRange{from, to})
}

func appendIDKey(dst []byte, group uint16, kind byte, id uint64) []byte {
	return binary.BigEndian.AppendUint64(appendKey(dst, group, kind), id)
}

func appendNumberedKey(dst []byte, group uint16, kind byte, id, number uint64) []byte {
	return binary.BigEndian.AppendUint64(appendIDKey(dst, group, kind, id), number)
}

func appendOutcomeKey(dst []byte, group uint16, id command.SessionID, number uint64) []byte {
	dst = append(appendKey(dst, group, keyOutcome), id[:]...)
	return binary.BigEndian.AppendUint64(dst, number)
}

func appendPartKey(dst []byte, group uint16, id command.NodeID, number, offset uint64) []byte {
	return binary.BigEndian.AppendUint64(appendNumberedKey(dst, group, keyPart, uint64(id), number), offset)
}

// appendDeliveryKey: subscription 0 is a queue's only one.
func appendDeliveryKey(dst []byte, group uint16, s *subscription, seq uint64) []byte {
	dst = appendIDKey(dst, group, keyDelivery, uint64(s.address.inc))
	id := s.id
	if s.slot == 0 {
		id = 0
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id), seq)
}

func appendSenderKey(dst []byte, group uint16, conn command.ConnID, number uint32) []byte {
	return binary.BigEndian.AppendUint32(appendIDKey(dst, group, keySender, uint64(conn)), number)
}

func appendResultKey(dst []byte, group uint16, id uint64, k resultKey) []byte {
	dst = appendNumberedKey(dst, group, keyResult, id, uint64(k.inc))
	dst = binary.BigEndian.AppendUint64(dst, k.message)
	return binary.BigEndian.AppendUint32(dst, k.attempt)
}

// The operations of changes, as the digest sees them.
const (
	opPut = 1 + iota
	opDelete
	opDeleteRange
)

// put passes a change on and into the digest. The value is in valueBuf.
func (wr *writer) put(key, value []byte) {
	wr.sum(opPut, key, value)
	wr.out.Put(key, value)
}

// insert is put for a key that is not there: what is deleted before long may then never be stored.
func (wr *writer) insert(key, value []byte) {
	wr.sum(opPut, key, value)
	wr.out.Insert(key, value)
}

// save is put for a key that is there, insert for one that is not.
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

// write writes an object: its deletion if it is gone, else its value.
func (wr *writer) write(o *object, key []byte, value func(dst []byte) []byte) {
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
	for _, end := range d.goneEnds {
		wr.del(d.gone[at:end])
		at = end
	}
	d.gone, d.goneEnds = d.gone[:0], d.goneEnds[:0]
	for _, r := range d.ranges {
		wr.sum(opDeleteRange, r.from, r.to)
		wr.out.DeleteRange(r.from, r.to)
	}
	d.ranges = emptied(d.ranges)
}

// emptied is the list for the next entry; a list grown by a rare large entry is
// dropped, and what stays keeps no pointers.
func emptied[T any](list []T) []T {
	if cap(list) > 4096 {
		return nil
	}
	clear(list)
	return list[:0]
}

func (wr *writer) putOverlay(inc command.Incarnation, seq uint64, overlay []byte) {
	wr.keyBuf = appendMessageKey(wr.keyBuf[:0], wr.group, keyOverlay, inc, seq)
	wr.put(wr.keyBuf, overlay)
}

func (wr *writer) deleteGroupKey(s *subscription, id uint32) {
	wr.deletions.gone = appendGroupKey(wr.deletions.gone, wr.group, s.id, id)
	wr.deleteKey()
}

// endRun deletes the keys of a run, and begins another.
func (wr *writer) endRun(r *run) {
	inc := r.address.inc
	if r.messages < leastRun {
		for _, seq := range r.first[:r.messages] {
			wr.deleteMessageKey(keyMessage, inc, seq)
			wr.deleteMessageKey(keyBody, inc, seq)
		}
	} else {
		for _, kind := range []byte{keyMessage, keyBody} {
			wr.deleteRange(appendMessageKey(nil, wr.group, kind, inc, r.low), appendMessageKey(nil, wr.group, kind, inc, r.high))
		}
	}
	r.messages = 0
}
