package state

import "github.com/oncemq/oncemq/internal/broker/state/slab"

// To save memory, waiting messages are paged out: their records stay only on disk (store_pager.go). The unit of
// paging is a chunk, a block of 64 consecutive sequence numbers. A chunk that is in memory is resident, and its
// weight is its memory cost in bytes. c and mi are the slab indexes of a chunk and of a message.

// chunkCache is an LRU list of the resident chunks that may be paged out. A pinned chunk is not in the list. A
// chunk is pinned while a delivery or the index of a last-value queue refers to one of its messages, because
// paging would invalidate that message's slab index.
type chunkCache struct {
	oldest, newest uint32
	count          int
	weight         uint64 // total of the chunks in the list
}

func (cc *chunkCache) add(chunks *slab.Slab[chunk], c uint32) {
	ch := chunks.At(c)
	ch.older, ch.newer = cc.newest, 0
	if cc.newest != 0 {
		chunks.At(cc.newest).newer = c
	} else {
		cc.oldest = c
	}
	cc.newest = c
	cc.count++
	cc.weight += ch.weight
}

func (cc *chunkCache) remove(chunks *slab.Slab[chunk], c uint32) {
	ch := chunks.At(c)
	if ch.older != 0 {
		chunks.At(ch.older).newer = ch.newer
	} else {
		cc.oldest = ch.newer
	}
	if ch.newer != 0 {
		chunks.At(ch.newer).older = ch.older
	} else {
		cc.newest = ch.older
	}
	cc.count--
	cc.weight -= ch.weight
}

// touch makes a chunk the last to be paged out.
func (cc *chunkCache) touch(chunks *slab.Slab[chunk], c uint32) {
	if c != cc.newest && chunks.At(c).pins == 0 {
		cc.remove(chunks, c)
		cc.add(chunks, c)
	}
}

// pin keeps a chunk resident until unpin has been called as often.
func (cc *chunkCache) pin(chunks *slab.Slab[chunk], c uint32) {
	ch := chunks.At(c)
	if ch.pins++; ch.pins == 1 {
		cc.remove(chunks, c)
	}
}

func (cc *chunkCache) unpin(chunks *slab.Slab[chunk], c uint32) {
	ch := chunks.At(c)
	if ch.pins--; ch.pins == 0 {
		cc.add(chunks, c)
	}
}

// setWeight changes how much a message adds to the weight of its chunk.
func (cc *chunkCache) setWeight(chunks *slab.Slab[chunk], msg *message, weight uint32) {
	// wraps around if the weight falls, and adding it then subtracts
	ch, change := chunks.At(msg.chunk), uint64(weight)-uint64(msg.weight)
	msg.weight = weight
	ch.weight += change
	if ch.pins == 0 {
		cc.weight += change
	}
}

// weigh recomputes a message's weight, which must equal what memoryUsed counts for the message while it is
// resident. memoryUsed adds the weights of paged-out messages back, so that paging does not change its result.
// Call weigh whenever the message's records are written or read.
func (st *messageStore) weigh(mi uint32) {
	msg := st.messages.At(mi)
	weight := uint32(messageCost)
	for i := msg.head &^ headGrouped; i != 0; i = st.cells.At(i).next {
		weight += cellCost
	}
	if msg.timer != 0 {
		weight += expiryCost
	}
	if _, ok := st.lifetimes[mi]; ok {
		weight += lifetimeCost
	}
	if msg.size&flagOverlay != 0 {
		weight += overlayCost + uint32(len(st.overlays[mi]))
	}
	if msg.size&flagMoved != 0 {
		weight += movedCost
	}
	if st.access.accounts.payerOf(mi) != nil {
		weight += payerCost
	}
	st.cache.setWeight(&st.chunks, msg, weight)
	st.cache.touch(&st.chunks, msg.chunk)
}

// The size of the chunk cache, in bytes of weight. memoryUsed depends on these values and decides which sends
// are refused, so changing them needs a new feature level.
const (
	baseCache      = 8 << 20
	cachePerReader = 16 << 10 // added for each address and subscription; roughly the chunks at its two ends
	minCache       = 4 << 20
)

// cacheSize returns the total weight of unpinned chunks above which some are paged out.
func (st *messageStore) cacheSize() uint64 {
	size := baseCache + cachePerReader*uint64(len(st.addresses.byInc)+len(st.addresses.subscriptionByID))
	if budget := st.totals.capacity.budget; budget != 0 {
		size = max(min(size, budget/4), minCache)
	}
	return size
}

// pagingSaves returns by how many bytes paging lowers the memory in use. Without paging, the unpinned chunks
// would cost their whole weight. With it, they cost one summary each, plus the size of the cache. The result
// does not depend on which chunks are resident, so it is equal on all nodes.
func (st *messageStore) pagingSaves() uint64 {
	weight := st.cache.weight + st.pager.weight
	if weight <= minCache {
		return 0
	}
	return weight - min(weight, st.cacheSize()+pageCost*uint64(st.cache.count+st.pager.pages.Len()))
}
