package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file counts the memory of messages, deliveries and last values. The weight of such a record is its cost in bytes
// while it is in memory, or resident. mi and di are the slab indexes of a message and of a delivery.

// storeUsage holds the sums from which the store's memory is computed.
type storeUsage struct {
	// These depend on what this node has paged out.
	messages      uint64 // weight of the resident messages
	subOverlays   uint64 // cost of messageStore.subOverlays
	paged         uint64 // weight of all records that are paged out
	pagedBackoffs int    // number of topics' deliveries in back-off among them
	pagedValues   int    // number of last values among them

	// These are equal on all nodes.
	held         uint64 // weight of the deliveries that links hold, with their messages and last values
	heldMessages int
	shares       int // number of pairs of a topic's chunk and a subscription that has deliveries in it
	plain        plainChunks
	history      historyUsage
}

// weightOf computes a message's weight, which must equal what memoryUsed counts for the message while it is resident.
// memoryUsed adds the weights of paged-out records back, so that paging does not change its result.
func (st *messageStore) weightOf(mi uint32) uint32 {
	msg := st.messages.At(mi)
	weight := uint32(messageCost + msg.countCells(&st.cells)*cellCost)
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
	return weight
}

// weightSteps returns the further steps that it costs to read or copy a message with a large head or overlay. Both take
// memory until the entry ends.
func (st *messageStore) weightSteps(mi uint32) int {
	if mi == 0 || !st.cluster.has(command.EntriesFitMemory) {
		return 0
	}
	return int(st.weightOf(mi) / weightPerStep)
}

// weigh updates a message's weight. Call it whenever the message's records are written or loaded.
func (st *messageStore) weigh(mi uint32) { st.setWeight(st.messages.At(mi), st.weightOf(mi)) }

func (st *messageStore) setWeight(msg *message, weight uint32) {
	change := uint64(weight) - uint64(msg.weight) // wraps around if the weight falls, and adding it then subtracts
	msg.weight = weight
	st.usage.messages += change
	if st.addresses.isRecord(msg) {
		st.usage.history.weight += change
	}
	if msg.holders > 0 {
		st.usage.held += change
	}
	ch := st.chunks.At(msg.chunk)
	ch.weight += change
	if ch.tracked == 0 {
		st.usage.plain.weight += change
	}
}

// overlayWeight returns the cost of a subscription's own overlay, which is empty if there is none.
func overlayWeight(overlay []byte) uint64 {
	if len(overlay) == 0 {
		return 0
	}
	return overlayCost + uint64(len(overlay))
}

// topicDeliveryWeight returns the weight of a delivery in a topic. In a queue it is always deliveryCost.
func topicDeliveryWeight(overlay []byte, backoff bool) uint64 {
	weight := deliveryCost + topicDeliveryCost + overlayWeight(overlay)
	if backoff {
		weight += expiryCost + backoffCost
	}
	return weight
}

// pin keeps a delivery that a link has been given resident, together with its message.
func (st *messageStore) pin(di uint32) {
	msg := st.messages.At(st.deliveries.At(di).message)
	msg.holders++
	st.usage.held += st.pinnedWeight(di, msg)
	if msg.holders == 1 {
		st.usage.heldMessages++
	}
}

// unpin undoes pin.
func (st *messageStore) unpin(di uint32) {
	msg := st.messages.At(st.deliveries.At(di).message)
	st.usage.held -= st.pinnedWeight(di, msg)
	msg.holders--
	if msg.holders == 0 {
		st.usage.heldMessages--
	}
	st.touch(msg.chunk)
}

// pinnedWeight returns the weight that is resident only because a link holds this delivery of msg.
func (st *messageStore) pinnedWeight(di uint32, msg *message) uint64 {
	weight := uint64(deliveryCost)
	if st.deliveries.At(di).subscription != 0 {
		weight = topicDeliveryWeight(st.subOverlays[di], false)
	} else if st.chunks.At(msg.chunk).newest.has(msg.seq) {
		weight += valueCost
	}
	if msg.holders == 1 {
		weight += uint64(msg.weight)
	}
	return weight
}

// residentWeight returns the weight of all resident records.
func (st *messageStore) residentWeight() uint64 {
	return st.usage.messages + st.usage.subOverlays + uint64(st.deliveries.Len())*deliveryCost +
		uint64(len(st.deliveryAt))*topicDeliveryCost + uint64(len(st.backoffs))*(expiryCost+backoffCost) +
		uint64(len(st.valueHashes))*valueCost
}

// withPaging takes the memory that the state would use if all records were resident, and returns what it uses with
// paging. The records that no link holds then cost no more than the cache, but the summaries are added. The result does
// not depend on which records are resident, so it is equal on all nodes.
func (st *messageStore) withPaging(used uint64) uint64 {
	if !st.cluster.has(command.AllWaitingArePaged) {
		return used - st.pagingSavesLevel4()
	}
	waiting := st.waitingWeight()
	return used - waiting + st.cached(waiting) + st.summaryBytes()
}

// waitingWeight returns the weight of all that can be paged out, without histories.
func (st *messageStore) waitingWeight() uint64 {
	u := &st.usage
	// At worst, each held message is in a chunk of its own.
	chunks := uint64(max(0, st.chunks.Len()-u.history.chunks-u.heldMessages))
	return st.residentWeight() + u.paged - u.held - u.history.weight + chunks*chunkCost
}

// cached returns how much of a weight that can be paged out counts as being in memory.
func (st *messageStore) cached(weight uint64) uint64 {
	if weight <= minCache {
		return weight
	}
	return min(weight, st.cacheSize()/8*9) // paging leaves unused slots in slabs and maps
}

// summaryBytes returns the cost of what stays in memory when all records are paged out.
func (st *messageStore) summaryBytes() uint64 {
	u := &st.usage
	alarms := min(len(st.backoffs)+u.pagedBackoffs, u.shares)
	return uint64(st.chunks.Len()-u.history.chunks)*summaryCost + uint64(u.shares)*shareCost + uint64(alarms)*alarmCost +
		uint64(len(st.valueHashes)+u.pagedValues)*pagedValueCost
}
