package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file pages the records that no link holds out of memory and back in. They are on disk anyway, so paging out
// writes nothing. A record is resident while it is in memory, and its weight is its memory cost in bytes. A queue's
// message comes and goes together with its delivery and its last value. Each delivery of a topic comes back on its own,
// so that a subscription never reads those of the others. c, mi and di are the slab indexes of a chunk
// (store_chunk.go), a message and a delivery.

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

// pager reads the records that are paged out.
//
// Records are paged out only between entries, when Source has all changes, and a record is paged in before
// it changes. Source is therefore up to date for every paged-out record, even while it lacks later
// changes to other keys.
type pager struct {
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

// Trim pages messages out until the cache is within its size. Call it only when Source has the changes of all
// applied entries. An error wraps ErrPageIn, and comes from an earlier call of Slice or Browse.
func (m *Machine) Trim() error {
	if m.store.pager.Source != nil {
		m.members.trimParts()
	}
	m.store.trim()
	return m.store.pager.failed
}

// NeedsTrim reports whether the cache has grown to more than twice its size. Trim should then be called before
// the next entry.
func (v *View) NeedsTrim() bool {
	pg := &v.store.pager
	return pg.Source != nil && v.store.cacheWeight()/2 > pg.limit(v.store)
}

func (pg *pager) limit(st *messageStore) uint64 {
	if pg.CacheBytes != 0 {
		return pg.CacheBytes
	}
	return st.cacheSize()
}

// trim pages out the records of the least recently used chunks. It invalidates the slab indexes of all messages and
// deliveries that no link holds.
func (st *messageStore) trim() {
	if st.pager.Source == nil || st.pager.failed != nil {
		return
	}
	for limit := st.pager.limit(st); st.cache.count > 0; {
		oldest := st.frames.At(st.cache.oldest)
		if !oldest.cold && st.cacheWeight() <= limit {
			return
		}
		c := oldest.chunk
		st.cache.remove(&st.frames, st.cache.oldest)
		st.pageOut(c)
	}
}

// pageOut pages out the records of a chunk that no link holds.
func (st *messageStore) pageOut(c uint32) {
	ch := st.chunks.At(c)
	if st.staleOnDiskLevel2(ch) {
		return
	}
	if ch.topic != 0 {
		tc := st.topicChunks.At(ch.topic)
		tc.shares = slices.DeleteFunc(tc.shares, func(sh share) bool { return sh.delivered == 0 })
		for i := range tc.shares {
			st.pageOutShare(c, &tc.shares[i])
		}
	}
	for seq := range ch.each(ch.present &^ ch.paged) {
		if mi := st.residentIn(ch, seq); st.messages.At(mi).holders == 0 {
			st.pageOutMessage(ch, mi)
		}
	}
}

// pageOutShare pages out the deliveries of one subscription of a topic that no link holds.
func (st *messageStore) pageOutShare(c uint32, sh *share) {
	ch := st.chunks.At(c)
	for seq := range ch.each(sh.delivered &^ sh.paged) {
		di := st.deliveryAt[deliveryKey{sh.subscription, st.residentIn(ch, seq)}]
		if st.deliveries.At(di).link != 0 {
			continue
		}
		var backoff int64
		if t := st.backoffs[di]; t != 0 {
			backoff = st.timers.At(t).at
		}
		st.notePagedDelivery(c, sh, seq, st.subOverlays[di], backoff)
		st.detachDelivery(di)
		st.deliveries.Release(di)
	}
}

// notePagedDelivery records that a topic's delivery is only on disk. backoff is the end of its back-off, or 0.
func (st *messageStore) notePagedDelivery(c uint32, sh *share, seq uint64, overlay []byte, backoff int64) {
	sh.paged.set(seq, true)
	st.usage.paged += topicDeliveryWeight(overlay, backoff != 0)
	if backoff != 0 {
		st.usage.pagedBackoffs++
		st.wakeAt(c, sh.subscription, seq, backoff)
	}
}

// pageOutMessage leaves only a message's summary in its chunk. The message still counts in the totals of its address
// and of its sender's quota, and its reference to a body stays valid.
func (st *messageStore) pageOutMessage(ch *chunk, mi uint32) {
	msg := st.messages.At(mi)
	place := placeOf(msg.seq)
	if ch.topic != 0 {
		st.topicChunks.At(ch.topic).pending.Set(place, msg.delivery)
	} else if di := msg.delivery; di != 0 {
		st.usage.paged += deliveryCost
		st.detachDelivery(di)
		st.deliveries.Release(di)
	}
	if ch.newest.has(msg.seq) {
		st.notePagedValue(msg.chunk, msg.seq, st.detachValue(mi))
	}
	if older := ch.paged & (1<<place - 1); older>>(place/arrivalRun*arrivalRun) == 0 {
		ch.arrived[place/arrivalRun] = msg.arrival.second()
	}
	ch.paged.set(msg.seq, true)
	ch.overlays.set(msg.seq, msg.size&flagOverlay != 0)
	ch.moved.set(msg.seq, msg.size&flagMoved != 0)
	ch.delayed.set(msg.seq, msg.size&flagDelayed != 0)
	ch.pagedBytes += uint64(msg.size & sizeMask)
	ch.pagedWeight += uint64(msg.weight)
	st.usage.messages -= uint64(msg.weight)
	st.usage.paged += uint64(msg.weight)
	if msg.timer != 0 && st.timers.At(msg.timer).heapIndex != 0 && !mutant.On(mutant.PagedNeverExpires) {
		st.wakeAt(msg.chunk, 0, msg.seq, st.timers.At(msg.timer).at)
	}
	st.forgetTimer(msg)
	st.forgetHead(msg)
	msg.forgetBody(&st.moved)
	if msg.size&flagOverlay != 0 {
		st.forgetOverlay(st.overlays, mi)
	}
	st.access.accounts.detach(mi)
	st.releaseMessage(ch, mi)
}

// maxPagedTogether is the greatest weight that is paged in for the sake of one message.
const maxPagedTogether = 256 << 10

// pageIn makes a message resident again. It panics with a pageFault if that fails.
func (st *messageStore) pageIn(c uint32, seq uint64) {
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
		st.dropAlarm(&ch.alarms[0])
		st.dropAlarm(&ch.alarms[1])
	}
	if a.topic {
		msg.delivery = st.topicChunks.At(ch.topic).pending.Get(placeOf(seq))
	} else if ch.delivered.has(seq) {
		st.readDelivery(a.queue, mi)
		st.usage.paged -= deliveryCost
	}
	if ch.newest.has(seq) {
		st.pageInValue(a, mi)
	}
}

// pageInDelivery pages in the delivery that a topic's subscription has of a resident message. It returns 0 if there is
// none on disk.
func (st *messageStore) pageInDelivery(s *subscription, mi uint32) uint32 {
	msg := st.messages.At(mi)
	sh := st.shareOf(st.chunks.At(msg.chunk), s.slot)
	if sh == nil || !sh.paged.has(msg.seq) {
		return 0
	}
	di := st.readDelivery(s, mi)
	backoff := st.backoffs[di] != 0
	st.usage.paged -= topicDeliveryWeight(st.subOverlays[di], backoff)
	if backoff {
		st.usage.pagedBackoffs--
	}
	sh.paged.set(msg.seq, false)
	if sh.paged == 0 {
		st.dropAlarm(&sh.alarm)
	}
	return di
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

// readDelivery rebuilds a delivery from its stored record.
func (st *messageStore) readDelivery(s *subscription, mi uint32) uint32 {
	r := st.storedDelivery(s, st.messages.At(mi).seq)
	return st.restoreDelivery(s, mi, &r)
}

// storedMessage reads the record of a paged-out message. head is valid until the next read.
func (st *messageStore) storedMessage(a *address, seq uint64) (r messageRecord, head []byte) {
	v := st.read(keys.Message, a, seq)
	r = readMessageRecord(&v)
	mustDecode(a, seq, &v)
	return r, v.Rest()
}

// storedDelivery reads the record of a paged-out delivery. Its overlay is valid until the next read.
func (st *messageStore) storedDelivery(s *subscription, seq uint64) deliveryRecord {
	st.pager.key = appendDeliveryKey(st.pager.key[:0], st.writer.group, s, seq)
	v := st.pager.mustGet(s.address, seq)
	r := readDeliveryRecord(s, &v)
	mustDecode(s.address, seq, &v)
	return r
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
	st.pager.key = keys.AppendNumbered(st.pager.key[:0], st.writer.group, kind, a.inc, seq)
	return st.pager.mustGet(a, seq)
}

// get reads pg.key on behalf of a's message seq. ok is false if there is no such key.
func (pg *pager) get(a *address, seq uint64) (v varint.Reader, ok bool) {
	value, ok, err := pg.Source.Get(pg.key, pg.value[:0])
	if err != nil {
		panic(faultOf(a, seq, err))
	}
	pg.value = value
	return newReader(value), ok
}

// mustGet is get for a key that must exist.
func (pg *pager) mustGet(a *address, seq uint64) varint.Reader {
	v, ok := pg.get(a, seq)
	if !ok {
		panic(faultOf(a, seq, fmt.Errorf("key %x is missing", pg.key)))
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
