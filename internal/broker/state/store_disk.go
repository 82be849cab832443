package state

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file takes a single message out of memory, and reads it back from disk. The pager decides when. c and mi are
// the slab indexes of a chunk (store_chunk.go) and a message.

// ErrPageIn is wrapped by errors about paged-out messages that cannot be read back unchanged. The stored state
// is then corrupt, and the machine is unusable.
var ErrPageIn = errors.New("reading waiting messages back from disk")

// Source reads the keys that a machine has written.
type Source interface {
	// Get appends a key's value to dst; ok is false if there is no such key.
	Get(key, dst []byte) (value []byte, ok bool, err error)
}

// Paging lets a machine drop the records of waiting messages from memory and read them again when it needs
// them. Paging never changes the result of applying an entry, so every node may page differently.
type Paging struct {
	// Source reads the machine's stored keys. If it is nil, all messages stay in memory.
	Source Source
	// CacheBytes, if not 0, overrides the cache size that the memory budget assumes. It is for tests.
	CacheBytes uint64
}

// diskReader reads the records that are paged out.
//
// Records are paged out only between entries, when Source has all changes, and a record is paged in before
// it changes. Source is therefore up to date for every paged-out record, even while it lacks later
// changes to other keys.
type diskReader struct {
	Paging
	failed error // error of a page-in outside Apply, which the next Apply or Trim returns

	key, value, head []byte // scratch
}

// pageFault is the panic value of a failed page-in. A panic is used because any lookup of a message may page
// in, and lookups have no error result.
type pageFault struct{ err error }

// catchPageFault must be deferred. It turns a pageFault into an error, and lets other panics continue.
func catchPageFault(err *error) {
	switch r := recover().(type) {
	case nil:
	case pageFault:
		*err = r.err
	default:
		panic(r)
	}
}

// pageOutMessage leaves only a message's summary in its chunk. The message still counts in the totals of its address
// and of its sender's quota, and its reference to a body stays valid. Its deliveries must be paged out first.
func (st *messageStore) pageOutMessage(ch *chunk, mi uint32) {
	msg := st.messages.At(mi)
	place := placeOf(msg.seq)
	if ch.topic != 0 {
		st.topicChunks.At(ch.topic).pending.Set(place, *msg.refCount())
	}
	if ch.newest.has(msg.seq) {
		st.notePagedValue(msg.chunk, msg.seq, st.detachValue(mi))
	}
	if older := ch.paged & (1<<place - 1); older>>(place/arrivalRun*arrivalRun) == 0 {
		ch.arrived[place/arrivalRun] = msg.arrival.second()
	}
	st.summarizeDue(ch, mi)
	ch.paged.set(msg.seq, true)
	ch.overlays.set(msg.seq, msg.size&flagOverlay != 0)
	ch.moved.set(msg.seq, msg.size&flagMoved != 0)
	ch.delayed.set(msg.seq, msg.size&flagDelayed != 0)
	ch.pagedBytes += uint64(msg.size & sizeMask)
	ch.pagedWeight += uint64(msg.weight)
	st.usage.messages -= uint64(msg.weight)
	st.usage.paged += uint64(msg.weight)
	if msg.timer != 0 && st.timers.At(msg.timer).heapIndex != 0 {
		st.wakeAt(msg.chunk, 0, msg.seq, st.timers.At(msg.timer).at)
	}
	st.forgetTimer(msg)
	st.forgetHead(msg)
	msg.forgetBody(&st.moved)
	if msg.size&flagOverlay != 0 {
		st.overlays.forget(st.totals, mi)
	}
	st.access.accounts.detach(mi)
	st.releaseMessage(ch, mi)
}

// pageInMessage undoes pageOutMessage, and returns the slab index.
func (st *messageStore) pageInMessage(c uint32, seq uint64) uint32 {
	ch := st.chunks.At(c)
	a := st.addresses.bySlot[ch.address]
	mi := st.readMessage(a, c, seq)
	msg := st.messages.At(mi)
	msg.weight = st.weightOf(mi)
	ch.paged.set(seq, false)
	ch.pagedBytes -= uint64(msg.size & sizeMask)
	ch.pagedWeight -= uint64(msg.weight)
	st.usage.messages += uint64(msg.weight)
	st.usage.paged -= uint64(msg.weight)
	if ch.paged == 0 {
		if ch.pagedBytes != 0 || ch.pagedWeight != 0 {
			panic(faultOf(a, seq, errors.New("it or one of its neighbours has changed")))
		}
		for i := range ch.alarms {
			st.dropAlarm(&ch.alarms[i])
		}
	}
	if a.topic {
		*msg.refCount() = st.topicChunks.At(ch.topic).pending.Get(placeOf(seq))
	}
	if ch.newest.has(seq) {
		st.pageInValue(a, mi)
	}
	return mi
}

// readMessage rebuilds a message from its stored record, overlay and body reference.
func (st *messageStore) readMessage(a *address, c uint32, seq uint64) uint32 {
	ch := st.chunks.At(c)
	r, head := st.storedMessage(a, seq)
	mi := st.placeMessage(c, seq, r.size)
	st.messages.At(mi).arrival = r.arrival.or(ch.arrived[placeOf(seq)/arrivalRun])
	st.restore(mi, &r, head)
	if r.payer != "" {
		st.access.accounts.attach(mi, r.payer)
	}
	if ch.overlays.has(seq) {
		v := st.read(keys.Overlay, a, seq)
		st.restoreOverlay(mi, v.Rest())
	}
	if ch.moved.has(seq) {
		if a.history == nil {
			v := st.read(keys.Moved, a, seq)
			r.body = readBodyLocation(&v)
			mustDecode(a, seq, &v)
		}
		st.messages.At(mi).setBody(&st.moved, r.body)
	}
	return mi
}

// storedMessage reads the record of a paged-out message. head is valid until the next read.
func (st *messageStore) storedMessage(a *address, seq uint64) (r messageRecord, head []byte) {
	v := st.read(keys.Message, a, seq)
	r = readMessageRecord(&v)
	mustDecode(a, seq, &v)
	return r, v.Rest()
}

// groupOf returns the group code of a message that exists, without paging it in.
func (st *messageStore) groupOf(a *address, seq uint64) uint32 {
	if mi := st.resident(a, seq); mi != 0 {
		return st.groupCode(mi)
	}
	r, _ := st.storedMessage(a, seq)
	return r.group
}

// read returns the value of a message's key, which is valid until the next read.
func (st *messageStore) read(kind byte, a *address, seq uint64) varint.Reader {
	st.disk.key = keys.AppendNumbered(st.disk.key[:0], st.writer.group, kind, a.inc, seq)
	return st.disk.mustGet(a, seq)
}

// delivery returns the value of a delivery's key, which is valid until the next read.
func (dr *diskReader) delivery(group uint16, s *subscription, seq uint64) varint.Reader {
	dr.key = appendDeliveryKey(dr.key[:0], group, s, seq)
	return dr.mustGet(s.address, seq)
}

// get reads dr.key on behalf of a's message seq. ok is false if there is no such key.
func (dr *diskReader) get(a *address, seq uint64) (v varint.Reader, ok bool) {
	value, ok, err := dr.Source.Get(dr.key, dr.value[:0])
	if err != nil {
		panic(faultOf(a, seq, err))
	}
	dr.value = value
	return newReader(value), ok
}

// mustGet is get for a key that must exist.
func (dr *diskReader) mustGet(a *address, seq uint64) varint.Reader {
	v, ok := dr.get(a, seq)
	if !ok {
		panic(faultOf(a, seq, fmt.Errorf("key %x is missing", dr.key)))
	}
	return v
}

func mustDecode(a *address, seq uint64, v *varint.Reader) {
	if v.Err() != nil {
		panic(faultOf(a, seq, errors.New("a record is malformed")))
	}
}

func faultOf(a *address, seq uint64, err error) pageFault {
	return pageFault{fmt.Errorf("%w: message %d of %q: %w", ErrPageIn, seq, a.name, err)}
}
