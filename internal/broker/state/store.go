package state

import (
	"bytes"

	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// messageStore holds what memory knows of each message and each delivery. Both are addressed by their slab index.
// It finds, creates and drops these records. backlog, admission and dispatcher decide when.
type messageStore struct {
	writer    *writer
	entry     *entry
	cluster   *clusterState
	totals    *totals
	policies  *policyTable
	access    *accessControl
	addresses *addressTable
	links     *linkTable

	messages slab[message]
	chunks   slab[chunk]
	chunkAt  map[chunkKey]uint32
	cells    slab[cell]        // of heads
	overlays map[uint32][]byte // by message; only of those that have one

	deliveries slab[delivery]
	deliveryAt map[deliveryKey]uint32 // of topics
	remarks    map[uint32][]byte      // by delivery; each subscription's own overlay of a topic's message
	excluded   map[uint32]exclusions  // by delivery; undeliverable-here

	timers    slab[expiry]
	expiries  [2]expiryHeap       // at a wall-clock time, and counted from a message's arrival
	lifetimes map[uint32]lifetime // by message; only if its timer does not tell all
	backoffs  map[uint32]uint32   // timers, by delivery of a topic

	newest    map[valueKey]uint32 // messages that are the newest with their last value
	valueSums map[uint32]valueSum // of those, by message

	moved map[uint32]origin // by message; dead letters and copies for wildcard addresses
	holds bodyHolds

	cache chunkCache
	pager pager

	dirty dirtyStore
}

// dirtyStore lists what the current entry has changed in messageStore, for flush to write.
type dirtyStore struct {
	created    []createdMessage
	overlays   []messageAt
	arrived    []messageAt
	values     []valueAt
	deliveries []uint32
	freed      []uint32 // deliveries to be released
}

// message is what memory knows of a message; its bytes are on disk alone. No
// pointers [5.1].
type message struct {
	seq      uint64
	address  uint32 // slot
	size     uint32 // bytes, and flags in the upper bits
	delivery uint32 // of the queue's subscription; with several: the first of a list
	birth    birth
	head     uint32 // first cell, 0: it has none; and headGrouped
	timer    uint32 // in messageStore.timers, 0: it never expires
	chunk    uint32 // slab index
	weight   uint32 // see messageStore.weigh; 0 while this entry created it
}

const (
	sizeMask    = 1<<28 - 1
	flagOverlay = 1 << 31 // an overlay is in messageStore.overlays
	// its body is another message's, whose place is in messageStore.moved: a dead letter's, or that of one that was fed
	flagMoved   = 1 << 30
	flagDelayed = 1 << 29 // it is still to arrive

	flagOutdated = 1 << 28 // a newer one with its last value was sent: it goes when its link gives it back
)

// chunk is a piece of an address's sequence: the messages whose number, but for the
// lowest bits, is the same. It goes when it is empty.
type chunk struct {
	used    uint32
	message [chunkSize]uint32

	pins         uint32 // deliveries and last values of its messages
	older, newer uint32 // its neighbours in chunkCache
	weight       uint64 // chunkCost and the weights of its messages
}

const (
	chunkBits = 6
	chunkSize = 1 << chunkBits
)

type chunkKey struct {
	address uint32
	no      uint64
}

// find is the slab index of a message of a, or 0. It pages the message in if necessary.
func (st *messageStore) find(a *address, seq uint64) uint32 {
	c := st.chunk(a, seq>>chunkBits)
	if c == 0 {
		if !st.pagedOut(a, seq) {
			return 0
		}
		c = st.pager.pageIn(st, st.pager.of(a, seq>>chunkBits))
	}
	return st.chunks.at(c).message[seq&(chunkSize-1)]
}

// resident is like find, but returns 0 for a message that is paged out. A message with a delivery never is.
func (st *messageStore) resident(a *address, seq uint64) uint32 {
	if c := st.chunk(a, seq>>chunkBits); c != 0 {
		return st.chunks.at(c).message[seq&(chunkSize-1)]
	}
	return 0
}

// pagedOut reports whether a has a message with that number on disk only.
func (st *messageStore) pagedOut(a *address, seq uint64) bool {
	summary := st.pager.of(a, seq>>chunkBits)
	return summary != nil && summary.present>>(seq&(chunkSize-1))&1 != 0
}

// hasChunk reports whether a chunk of a has messages, resident or not.
func (st *messageStore) hasChunk(a *address, no uint64) bool {
	return st.chunk(a, no) != 0 || st.pager.of(a, no) != nil
}

// chunk is the slab index of a chunk of a, or 0 if it is empty or paged out.
func (st *messageStore) chunk(a *address, no uint64) uint32 {
	if a.tail.index != 0 && a.tail.no == no {
		return a.tail.index
	}
	if a.head.index != 0 && a.head.no == no {
		return a.head.index
	}
	c := st.chunkAt[chunkKey{a.slot, no}]
	if c != 0 {
		a.head = chunkMark{no, c}
		st.cache.touch(&st.chunks, c)
	}
	return c
}

func (st *messageStore) newChunk(a *address, no uint64) uint32 {
	c := st.chunks.alloc()
	st.chunks.at(c).weight = chunkCost
	st.chunkAt[chunkKey{a.slot, no}] = c
	st.cache.add(&st.chunks, c)
	return c
}

// putMessage adds a message to its address's sequence.
func (st *messageStore) putMessage(a *address, seq uint64, size uint32) uint32 {
	no := seq >> chunkBits
	c := st.chunk(a, no)
	if c == 0 {
		if summary := st.pager.of(a, no); summary != nil {
			c = st.pager.pageIn(st, summary)
		} else {
			c = st.newChunk(a, no)
		}
		a.tail = chunkMark{no, c}
	}
	a.depth++
	a.bytes += uint64(size & sizeMask)
	return st.placeMessage(a, c, seq, size)
}

// placeMessage makes a message resident in the chunk c.
func (st *messageStore) placeMessage(a *address, c uint32, seq uint64, size uint32) uint32 {
	i := st.messages.alloc()
	*st.messages.at(i) = message{seq: seq, address: a.slot, size: size, chunk: c}
	k := st.chunks.at(c)
	k.used++
	k.message[seq&(chunkSize-1)] = i
	return i
}

// restore gives a message the timer and the head of its stored record.
func (st *messageStore) restore(mi uint32, r *messageRecord, head []byte) {
	if st.setTimer(mi, r.expires, r.due); r.lifetime != (lifetime{}) {
		st.lifetimes[mi] = r.lifetime
	}
	st.keepHead(mi, head, r.group)
}

// restoreOverlay gives a message a copy of its stored overlay.
func (st *messageStore) restoreOverlay(mi uint32, overlay []byte) {
	st.messages.at(mi).size |= flagOverlay
	st.keepOverlay(st.overlays, mi, bytes.Clone(overlay))
}

// drop takes a message out of a: consumed, purged, deleted or moved. Its body stays where a dead letter has it. Its
// delivery is gone already.
func (st *messageStore) drop(a *address, i uint32) {
	p := st.messages.at(i)
	if p.fresh() == 0 {
		st.writer.deleteMessageKey(keyMessage, a.inc, p.seq)
		if p.size&flagMoved == 0 && !st.holds.has(origin{a.inc, p.seq, a.topic}) {
			st.writer.deleteMessageKey(keyBody, a.inc, p.seq)
		}
	}
	st.dropExtras(a, i)
	st.forgetMessage(a, i)
}

// dropExtras deletes what a message has on disk beside what every message has, and its overlay and origin.
func (st *messageStore) dropExtras(a *address, i uint32) {
	p := st.messages.at(i)
	if p.fresh() != 0 {
		c := &st.dirty.created[p.fresh()-1]
		if c.gone = true; p.size&flagMoved == 0 {
			c.body = origin{a.inc, p.seq, a.topic}
		}
	}
	if p.size&flagMoved != 0 {
		from := st.moved[i]
		if p.fresh() == 0 {
			st.writer.deleteMessageKey(keyMoved, a.inc, p.seq)
		}
		st.forgetOrigin(i)
		if !st.holds.has(from) && !st.stands(from) {
			st.writer.deleteMessageKey(keyBody, from.inc, from.seq)
		}
	}
	if p.size&flagOverlay != 0 {
		if p.fresh() == 0 {
			st.writer.deleteMessageKey(keyOverlay, a.inc, p.seq)
		}
		st.forgetOverlay(st.overlays, i)
	}
}

// forgetMessage takes a message out of memory.
func (st *messageStore) forgetMessage(a *address, i uint32) {
	p := st.messages.at(i)
	if p.delivery != 0 {
		panic("state: a message with a delivery can't be dropped")
	}
	st.entry.steps++
	no, c := p.seq>>chunkBits, p.chunk
	st.cache.setWeight(&st.chunks, p, 0)
	k := st.chunks.at(c)
	k.message[p.seq&(chunkSize-1)] = 0
	st.forgetHead(p)
	st.forgetTimer(p)
	st.forgetValue(i)
	if a.charged > 0 {
		st.access.accounts.refund(a, i, p.size&sizeMask)
	}
	a.depth--
	a.bytes -= uint64(p.size & sizeMask)
	if a.depth == 0 {
		st.addresses.lapse(a)
	}
	if k.used--; k.used == 0 {
		st.freeChunk(a, no, c)
	}
	st.messages.release(i)
}

func (st *messageStore) freeChunk(a *address, no uint64, c uint32) {
	delete(st.chunkAt, chunkKey{a.slot, no})
	st.cache.remove(&st.chunks, c)
	st.chunks.release(c)
	if a.head.index == c {
		a.head = chunkMark{}
	}
	if a.tail.index == c {
		a.tail = chunkMark{}
	}
}

// keepOverlay sets one of messageStore.overlays, or remarks, and counts it.
func (st *messageStore) keepOverlay(of map[uint32][]byte, i uint32, overlay []byte) {
	st.forgetOverlay(of, i)
	of[i] = overlay
	st.totals.kept += overlayCost + uint64(len(overlay))
}

// forgetOverlay undoes keepOverlay, if there is one.
func (st *messageStore) forgetOverlay(of map[uint32][]byte, i uint32) {
	if overlay, ok := of[i]; ok {
		st.totals.kept -= overlayCost + uint64(len(overlay))
		delete(of, i)
	}
}

// annotate merges annotations into those of a message, as the subscription of a delivery sees it.
func (st *messageStore) annotate(s *subscription, di uint32, annotations []byte) {
	mi := st.deliveries.at(di).message
	overlay := bytes.Clone(msgcodec.MergeOverlay(st.overlayOf(s, mi), annotations))
	switch p := st.messages.at(mi); {
	case overlay == nil:
	case s.slot != 0:
		st.keepOverlay(st.remarks, di, overlay)
		st.markDelivery(di)
	default:
		p.size |= flagOverlay
		st.keepOverlay(st.overlays, mi, overlay)
		st.dirty.overlays = append(st.dirty.overlays, messageAt{s.address, p.seq})
	}
}

// overlayOf is what is merged over a message's annotations for who reads s, nil where there is nothing.
func (st *messageStore) overlayOf(s *subscription, mi uint32) []byte {
	if s.slot != 0 {
		if own := st.remarks[st.deliveryOf(s, mi)]; own != nil {
			return own
		}
	}
	return st.overlays[mi] // in a topic, only a message that was moved to one subscription has one
}
