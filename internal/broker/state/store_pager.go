package state

import (
	"errors"
	"fmt"
	"math/bits"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// ErrPageIn is wrapped by errors about messages that were paged out and can't be read back as they were. The stored
// state is corrupt then, and the machine is unusable.
var ErrPageIn = errors.New("reading waiting messages back from disk")

// Source reads the keys that a machine has written.
type Source interface {
	// Get appends a key's value to dst; ok is false if there is no such key.
	Get(key, dst []byte) (value []byte, ok bool, err error)
}

// Paging lets a machine drop the records of waiting messages from memory and read them again when it needs them. It
// changes no effect, step count or digest, so every node may page differently.
type Paging struct {
	// Source has the machine's keys. If it is nil, all messages stay in memory.
	Source Source
	// CacheBytes, if not 0, replaces the size of the cache that the memory budget assumes. It is for tests.
	CacheBytes uint64
}

// pager keeps a summary of each chunk that is paged out.
//
// Chunks are paged out only between entries, when Source has all changes, and a chunk is paged in before anything in it
// changes. Source is therefore up to date for every page, even while later changes have not reached it.
type pager struct {
	Paging
	pages  slab[page]
	pageAt map[chunkKey]uint32
	weight uint64 // of all pages
	timers int    // that stand in for pages
	failed error  // of a read outside an entry

	key, value []byte // scratch
}

// page is the summary of a chunk that is paged out. No pointers.
type page struct {
	no      uint64
	address uint32 // slot
	pending uint32 // message.delivery, which is the same for all of its messages
	// These have a bit for each place in the chunk: it has a message, that has an overlay, that has an origin.
	present, overlays, moved uint64
	bytes, weight            uint64
	timers                   [2]uint32 // the earliest expiry in each of messageStore.expiries, or 0
	// arrived has, for each run of places, the second at which the first of its messages arrived.
	arrived [chunkSize / arrivalRun]uint32
}

// pageFault is what a failed page-in panics with, because the lookups that cause it can't fail.
type pageFault struct{ err error }

// catchPageFault is deferred. It turns a pageFault into an error and lets other panics go on.
func catchPageFault(err *error) {
	switch r := recover().(type) {
	case nil:
	case pageFault:
		*err = r.err
	default:
		panic(r)
	}
}

// Trim pages messages out until the cache has its size. Call it only when the Source has all changes of all applied
// entries. An error wraps ErrPageIn: it is that of an earlier Slice or Browse.
func (m *Machine) Trim() error {
	m.store.pager.trim(m.store)
	return m.store.pager.failed
}

// NeedsTrim reports whether the cache is so far over its size that Trim should come before the next entry.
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

// maxPassedOver is after how many chunks that have to stay a trim gives up. The next one goes on after them.
const maxPassedOver = 16

// trim invalidates the slab indexes of all messages that are not pinned.
func (pg *pager) trim(st *messageStore) {
	if pg.Source == nil || pg.failed != nil {
		return
	}
	for limit, passed := pg.limit(st), 0; st.cache.weight > limit && passed < min(maxPassedOver, st.cache.count); {
		c := st.cache.oldest
		if summary, ok := summarize(st, st.chunks.at(c)); ok {
			pg.pageOut(st, c, &summary)
		} else {
			st.cache.touch(&st.chunks, c)
			passed++
		}
	}
}

// summarize returns the page for a chunk that is not pinned. It fails for a chunk of a topic in which a subscription's
// cursor stands, and for a delayed message, whose timer does more than expire it.
func summarize(st *messageStore, k *chunk) (summary page, ok bool) {
	summary = page{weight: k.weight}
	for place, mi := range &k.message {
		if mi == 0 {
			continue
		}
		p := st.messages.at(mi)
		if p.size&flagDelayed != 0 || summary.present != 0 && p.delivery != summary.pending {
			return summary, false
		}
		summary.no, summary.address, summary.pending = p.seq>>chunkBits, p.address, p.delivery
		if summary.present>>(place/arrivalRun*arrivalRun) == 0 {
			summary.arrived[place/arrivalRun] = p.birth.second()
		}
		summary.present |= 1 << place
		summary.bytes += uint64(p.size & sizeMask)
		if p.size&flagOverlay != 0 {
			summary.overlays |= 1 << place
		}
		if p.size&flagMoved != 0 {
			summary.moved |= 1 << place
		}
	}
	return summary, true
}

// pageOut replaces a chunk with its summary. The sums of its address and its payers, and the holds on bodies, stay.
func (pg *pager) pageOut(st *messageStore, c uint32, summary *page) {
	var earliest [2]int64
	for _, mi := range &st.chunks.at(c).message {
		if mi == 0 {
			continue
		}
		p := st.messages.at(mi)
		if p.timer != 0 {
			if t := st.timers.at(p.timer); t.place != 0 {
				if first := &earliest[heapFor(t.at)]; *first == 0 || earlier(t.at, *first) {
					*first = t.at
				}
			}
		}
		st.forgetTimer(p)
		st.forgetHead(p)
		if p.size&(flagOverlay|flagMoved) != 0 {
			st.forgetOverlay(st.overlays, mi)
			delete(st.moved, mi)
		}
		st.access.accounts.detach(mi)
		st.messages.release(mi)
	}
	st.freeChunk(st.addresses.bySlot[summary.address], summary.no, c)
	i := pg.pages.alloc()
	*pg.pages.at(i) = *summary
	if pg.pageAt == nil {
		pg.pageAt = make(map[chunkKey]uint32)
	}
	pg.pageAt[chunkKey{summary.address, summary.no}] = i
	pg.weight += summary.weight
	for which, at := range earliest {
		if at != 0 && !mutant.On(mutant.PagedNeverExpires) {
			pg.pages.at(i).timers[which] = st.addTimer(expiry{at: at, page: i})
			pg.timers++
		}
	}
}

// of returns the summary of a chunk of a, or nil if the chunk is resident or empty.
func (pg *pager) of(a *address, no uint64) *page {
	if i := pg.pageAt[chunkKey{a.slot, no}]; i != 0 {
		return pg.pages.at(i)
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
	key := chunkKey{summary.address, summary.no}
	pg.pages.release(pg.pageAt[key])
	if delete(pg.pageAt, key); len(pg.pageAt) == 0 {
		pg.pageAt = nil // a map never shrinks
	}
}

// pageIn makes a chunk resident again and returns its index. It panics with a pageFault if that fails.
func (pg *pager) pageIn(st *messageStore, of *page) uint32 {
	summary, a := *of, st.addresses.bySlot[of.address]
	pg.forget(st, of)
	c := st.newChunk(a, summary.no)
	k := st.chunks.at(c)
	var bytes uint64
	for rest := summary.present; rest != 0; rest &= rest - 1 {
		place := bits.TrailingZeros64(rest)
		seq := summary.no<<chunkBits | uint64(place)
		v := pg.read(st, keyMessage, a, seq)
		r := v.messageRecord()
		mi := st.placeMessage(a, c, seq, r.size)
		st.messages.at(mi).birth = r.birth.or(summary.arrived[place/arrivalRun])
		st.messages.at(mi).delivery = summary.pending
		if st.restore(mi, &r, v.b); r.payer != "" {
			st.access.accounts.attach(mi, r.payer)
		}
		if summary.overlays>>place&1 != 0 {
			st.restoreOverlay(mi, pg.read(st, keyOverlay, a, seq).b)
		}
		if v.err == nil && summary.moved>>place&1 != 0 {
			v = pg.read(st, keyMoved, a, seq)
			st.messages.at(mi).size |= flagMoved
			st.moved[mi] = v.origin()
		}
		if v.err != nil {
			panic(pageFault{fmt.Errorf("%w: message %d of %q is malformed", ErrPageIn, seq, a.name)})
		}
		st.weigh(mi)
		bytes += uint64(r.size & sizeMask)
	}
	if bytes != summary.bytes || k.weight != summary.weight {
		panic(pageFault{fmt.Errorf("%w: the messages of %q from number %d on have changed", ErrPageIn, a.name,
			summary.no<<chunkBits)})
	}
	return c
}

// read returns the value of a message's key, which is valid until the next read.
func (pg *pager) read(st *messageStore, kind byte, a *address, seq uint64) fields {
	pg.key = appendMessageKey(pg.key[:0], st.writer.group, kind, a.inc, seq)
	value, ok, err := pg.Source.Get(pg.key, pg.value[:0])
	switch {
	case err != nil:
		panic(pageFault{fmt.Errorf("%w: message %d of %q: %w", ErrPageIn, seq, a.name, err)})
	case !ok:
		panic(pageFault{fmt.Errorf("%w: key %x of message %d of %q is missing", ErrPageIn, pg.key, seq, a.name)})
	}
	pg.value = value
	return fields{b: value}
}

// wake handles the timer of a page, which has left its heap: it pages the chunk in, so that the timers of its messages
// take over. It does not if only a deletion still has the messages. Their expiry would do nothing and cost no steps,
// so one entry could read any number of pages.
func (pg *pager) wake(st *messageStore, t *expiry) {
	summary := pg.pages.at(t.page)
	a, last := st.addresses.bySlot[summary.address], summary.no<<chunkBits|(chunkSize-1)
	wanted := !a.topic
	for _, s := range a.subs {
		wanted = wanted || !s.dying && s.lane(last).cursor <= last
	}
	if wanted && !a.dying {
		pg.pageIn(st, summary)
	}
}
