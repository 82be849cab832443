package state

import (
	"errors"
	"fmt"
	"math/bits"

	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/slab"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file pages waiting messages out of memory and back in. Their records are on disk anyway, so paging out
// writes nothing. A chunk is a block of 64 consecutive sequence numbers of one address. It is the unit of paging,
// and is resident while it is in memory. A pinned chunk has a message that something refers to by slab index, and
// stays resident. A weight is a memory cost in bytes.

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

// pager keeps a summary of each chunk that is paged out.
//
// Chunks are paged out only between entries, when Source has all changes, and a chunk is paged in before
// anything in it changes. Source is therefore up to date for every paged-out chunk, even while it lacks later
// changes to other keys.
type pager struct {
	Paging
	pages  slab.Slab[page]
	pageAt map[chunkKey]uint32
	weight uint64 // total weight of all paged-out chunks
	timers int    // number of message timers that stand for a page
	failed error  // error of a page-in outside Apply, which the next Apply or Trim returns

	key, value []byte // scratch
}

// page is the summary of a chunk that is paged out. It has no pointers, so the garbage collector need not scan
// it.
type page struct {
	number  uint64
	address uint32 // index in addressTable.bySlot
	pending uint32 // in a topic, the number of subscriptions that still have each of its messages
	// These have one bit for each sequence number in the chunk: whether the message exists, has an overlay of
	// annotations, and refers to another message's body.
	present, overlays, moved uint64
	bytes, weight            uint64
	timers                   [2]uint32 // timer for its earliest expiry in each heap of messageStore.expiries, or 0
	// arrived divides the chunk into ranges of arrivalRun numbers, and holds the second at which the first
	// message of each range arrived.
	arrived [chunkSize / arrivalRun]uint32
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
	m.store.pager.trim(m.store)
	return m.store.pager.failed
}

// NeedsTrim reports whether the cache has grown to more than twice its size. Trim should then be called before
// the next entry.
func (m *Machine) NeedsTrim() bool {
	pg := &m.store.pager
	return pg.Source != nil && m.store.cache.weight/2 > pg.limit(m.store)
}

func (pg *pager) limit(st *messageStore) uint64 {
	if pg.CacheBytes != 0 {
		return pg.CacheBytes
	}
	return st.cacheSize()
}

// maxPassedOver is how many chunks that cannot be paged out one call of trim examines before it stops. It moves
// them to the end of the LRU list, so the next call starts with others.
const maxPassedOver = 16

// trim pages out the least recently used chunks. It invalidates the slab indexes of all messages that are not
// pinned.
func (pg *pager) trim(st *messageStore) {
	if pg.Source == nil || pg.failed != nil {
		return
	}
	for limit, passed := pg.limit(st), 0; st.cache.weight > limit && passed < min(maxPassedOver, st.cache.count); {
		c := st.cache.oldest
		if summary, ok := summarize(st, st.chunks.At(c)); ok {
			pg.pageOut(st, c, &summary)
		} else {
			st.cache.touch(&st.chunks, c)
			passed++
		}
	}
}

// summarize returns the page for an unpinned chunk. It fails if the messages of a topic are pending for
// different numbers of subscriptions, as they are around a cursor, because a page has only one such count. It
// also fails if a message is delayed, because a page's timer can only expire messages.
func summarize(st *messageStore, ch *chunk) (summary page, ok bool) {
	summary = page{weight: ch.weight}
	for place, mi := range &ch.message {
		if mi == 0 {
			continue
		}
		msg := st.messages.At(mi)
		if msg.size&flagDelayed != 0 || summary.present != 0 && msg.delivery != summary.pending {
			return summary, false
		}
		summary.number = msg.seq >> chunkBits
		summary.address = msg.address
		summary.pending = msg.delivery
		if summary.present>>(place/arrivalRun*arrivalRun) == 0 {
			summary.arrived[place/arrivalRun] = msg.arrival.second()
		}
		summary.present |= 1 << place
		summary.bytes += uint64(msg.size & sizeMask)
		if msg.size&flagOverlay != 0 {
			summary.overlays |= 1 << place
		}
		if msg.size&flagMoved != 0 {
			summary.moved |= 1 << place
		}
	}
	return summary, true
}

// pageOut replaces a chunk with its summary. The messages still count in the totals of their address and of
// their senders' quotas, and their references to bodies stay valid.
func (pg *pager) pageOut(st *messageStore, c uint32, summary *page) {
	var earliest [2]int64
	for _, mi := range &st.chunks.At(c).message {
		if mi == 0 {
			continue
		}
		msg := st.messages.At(mi)
		if msg.timer != 0 {
			if t := st.timers.At(msg.timer); t.heapIndex != 0 {
				if first := &earliest[heapFor(t.at)]; *first == 0 || earlier(t.at, *first) {
					*first = t.at
				}
			}
		}
		st.forgetTimer(msg)
		st.forgetHead(msg)
		if msg.size&(flagOverlay|flagMoved) != 0 {
			st.forgetOverlay(st.overlays, mi)
			delete(st.moved, mi)
		}
		st.access.accounts.detach(mi)
		st.messages.Release(mi)
	}
	st.freeChunk(st.addresses.bySlot[summary.address], summary.number, c)
	i := pg.pages.Alloc()
	*pg.pages.At(i) = *summary
	if pg.pageAt == nil {
		pg.pageAt = make(map[chunkKey]uint32)
	}
	pg.pageAt[chunkKey{summary.address, summary.number}] = i
	pg.weight += summary.weight
	for which, at := range earliest {
		if at != 0 && !mutant.On(mutant.PagedNeverExpires) {
			pg.pages.At(i).timers[which] = st.addTimer(messageTimer{at: at, page: i})
			pg.timers++
		}
	}
}

// of returns the summary of a chunk of a, or nil if the chunk is resident or empty.
func (pg *pager) of(a *address, chunkNo uint64) *page {
	if i := pg.pageAt[chunkKey{a.slot, chunkNo}]; i != 0 {
		return pg.pages.At(i)
	}
	return nil
}

// forget removes a summary and its timers.
func (pg *pager) forget(st *messageStore, summary *page) {
	for _, t := range summary.timers {
		if t != 0 {
			st.removeTimer(t)
			pg.timers--
		}
	}
	pg.weight -= summary.weight
	key := chunkKey{summary.address, summary.number}
	pg.pages.Release(pg.pageAt[key])
	delete(pg.pageAt, key)
	if len(pg.pageAt) == 0 {
		pg.pageAt = nil // free the map, which never shrinks
	}
}

// pageIn makes a chunk resident again and returns its index. It panics with a pageFault if that fails.
func (pg *pager) pageIn(st *messageStore, stored *page) uint32 {
	summary, a := *stored, st.addresses.bySlot[stored.address]
	pg.forget(st, stored)
	c := st.newChunk(a, summary.number)
	ch := st.chunks.At(c)
	var bytes uint64
	for rest := summary.present; rest != 0; rest &= rest - 1 {
		place := bits.TrailingZeros64(rest)
		seq := summary.number<<chunkBits | uint64(place)
		v := pg.read(st, keys.Message, a, seq)
		r := readMessageRecord(&v)
		mi := st.placeMessage(a, c, seq, r.size)
		st.messages.At(mi).arrival = r.arrival.or(summary.arrived[place/arrivalRun])
		st.messages.At(mi).delivery = summary.pending
		st.restore(mi, &r, v.Rest())
		if r.payer != "" {
			st.access.accounts.attach(mi, r.payer)
		}
		if summary.overlays>>place&1 != 0 {
			overlay := pg.read(st, keys.Overlay, a, seq)
			st.restoreOverlay(mi, overlay.Rest())
		}
		if v.Err() == nil && summary.moved>>place&1 != 0 {
			v = pg.read(st, keys.Moved, a, seq)
			st.messages.At(mi).size |= flagMoved
			st.moved[mi] = readBodyLocation(&v)
		}
		if v.Err() != nil {
			panic(pageFault{fmt.Errorf("%w: message %d of %q is malformed", ErrPageIn, seq, a.name)})
		}
		st.weigh(mi)
		bytes += uint64(r.size & sizeMask)
	}
	if bytes != summary.bytes || ch.weight != summary.weight {
		panic(pageFault{fmt.Errorf("%w: the messages of %q from number %d on have changed", ErrPageIn, a.name,
			summary.number<<chunkBits)})
	}
	return c
}

// read returns the value of a message's key, which is valid until the next read.
func (pg *pager) read(st *messageStore, kind byte, a *address, seq uint64) varint.Reader {
	pg.key = keys.AppendNumbered(pg.key[:0], st.writer.group, kind, a.inc, seq)
	value, ok, err := pg.Source.Get(pg.key, pg.value[:0])
	switch {
	case err != nil:
		panic(pageFault{fmt.Errorf("%w: message %d of %q: %w", ErrPageIn, seq, a.name, err)})
	case !ok:
		panic(pageFault{fmt.Errorf("%w: key %x of message %d of %q is missing", ErrPageIn, pg.key, seq, a.name)})
	}
	pg.value = value
	return newReader(value)
}

// wake handles a page's timer by paging the chunk in, so that the timers of its messages take over. It leaves
// the chunk on disk if its messages are only waiting to be deleted. Expiring them would do nothing and use none
// of the entry's work budget, so one entry could otherwise read any number of pages.
func (pg *pager) wake(st *messageStore, t *messageTimer) {
	summary := pg.pages.At(t.page)
	a, last := st.addresses.bySlot[summary.address], summary.number<<chunkBits|(chunkSize-1)
	wanted := !a.topic
	for _, s := range a.subs {
		wanted = wanted || !s.deleting && s.priority(last).cursor <= last
	}
	if wanted && !a.deleting {
		pg.pageIn(st, summary)
	}
}
