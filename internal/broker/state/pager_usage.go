package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file sums up the memory of messages and deliveries. The weight of such a record is its cost in bytes while it is
// in memory, or resident. The cache consists of the resident records that no link holds.

// The size of the cache, in bytes of weight. memoryUsed depends on these values and decides which sends
// are refused, so changing them needs a new feature level.
const (
	baseCache      = 8 << 20
	cachePerReader = 16 << 10 // added for each address and subscription; roughly the chunks at its two ends
	minCache       = 4 << 20
)

// cacheSize returns the weight of the cache above which records are paged out.
func (pg *pager) cacheSize() uint64 {
	readers := len(pg.addresses.byInc) - pg.addresses.histories.count + len(pg.subscriptions.byID)
	size := baseCache + cachePerReader*uint64(readers)
	if budget := pg.totals.capacity.budget; budget != 0 {
		size = max(min(size, budget/4), minCache)
	}
	return size
}

// cacheWeight returns the present weight of the cache, which differs between nodes.
func (pg *pager) cacheWeight() uint64 {
	return pg.residentWeight() - pg.heldWeight() + chunkCost*uint64(pg.store.cache.count)
}

// residentWeight returns the weight of all resident records.
func (pg *pager) residentWeight() uint64 {
	return pg.store.usage.messages + uint64(len(pg.store.valueHashes))*valueCost + pg.deliveries.residentWeight()
}

// heldWeight returns the weight of the deliveries that links hold, with their messages and last values.
func (pg *pager) heldWeight() uint64 { return pg.store.usage.held + pg.deliveries.usage.held }

// pagedWeight returns the weight of all records that are paged out.
func (pg *pager) pagedWeight() uint64 { return pg.store.usage.paged + pg.deliveries.usage.paged }

// withPaging takes the memory that the state would use if all records were resident, and returns what it uses with
// paging. The records that no link holds then cost no more than the cache, but the summaries are added. The result does
// not depend on which records are resident, so it is equal on all nodes.
func (pg *pager) withPaging(used uint64) uint64 {
	if !pg.cluster.has(command.AllWaitingArePaged) {
		return used - pg.pagingSavesLevel4()
	}
	waiting := pg.waitingWeight()
	return used - waiting + pg.cached(waiting) + pg.summaryBytes()
}

// waitingWeight returns the weight of all that can be paged out, without histories.
func (pg *pager) waitingWeight() uint64 {
	u := &pg.store.usage
	// At worst, each held message is in a chunk of its own.
	chunks := uint64(max(0, pg.store.chunks.Len()-u.history.chunks-u.heldMessages))
	return pg.residentWeight() + pg.pagedWeight() - pg.heldWeight() - u.history.weight + chunks*chunkCost
}

// cached returns how much of a weight that can be paged out counts as being in memory.
func (pg *pager) cached(weight uint64) uint64 {
	if weight <= minCache {
		return weight
	}
	return min(weight, pg.cacheSize()/8*9) // paging leaves unused slots in slabs and maps
}

// summaryBytes returns the cost of what stays in memory when all records are paged out.
func (pg *pager) summaryBytes() uint64 {
	u := &pg.store.usage
	alarms := min(len(pg.deliveries.backoffs)+pg.deliveries.usage.pagedBackoffs, u.shares)
	return uint64(pg.store.chunks.Len()-u.history.chunks)*summaryCost + uint64(u.shares)*shareCost +
		uint64(alarms)*alarmCost + uint64(len(pg.store.valueHashes)+u.pagedValues)*pagedValueCost
}
