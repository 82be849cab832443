package state

import "github.com/oncemq/oncemq/internal/broker/state/slab"

// chunkCache is an LRU list of the resident chunks that may be paged out. A pinned chunk is not in the list. A
// chunk is pinned while a delivery or a last value refers to one of its messages by slab index.
type chunkCache struct {
	oldest, newest uint32
	count          int
	weight         uint64 // of the chunks in the list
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
	ch, change := chunks.At(msg.chunk), uint64(weight)-uint64(msg.weight) // wraps around if the weight falls
	msg.weight = weight
	if ch.weight += change; ch.pins == 0 {
		cc.weight += change
	}
}

// weigh recomputes a message's weight, which is exactly the memory cost that paging it out removes from
// memoryUsed. It must be called whenever the message's records are written or read.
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

// The size of the chunk cache, in bytes of weight. It is part of feature level 3, because memoryUsed counts it.
const (
	baseCache      = 8 << 20
	cachePerReader = 16 << 10 // for each address and subscription; roughly the chunks at its two ends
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

// pagingSaves returns by how much paging lowers the memory in use. With paging, the unpinned chunks cost only
// one summary each, plus the cache. The result does not depend on which chunks are resident, so it is equal on
// all nodes.
func (st *messageStore) pagingSaves() uint64 {
	weight := st.cache.weight + st.pager.weight
	if weight <= minCache {
		return 0
	}
	return weight - min(weight, st.cacheSize()+pageCost*uint64(st.cache.count+st.pager.pages.Len()))
}
