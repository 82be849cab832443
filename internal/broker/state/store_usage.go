package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file counts the memory of messages and last values. The weight of such a record is its cost in bytes while it is
// in memory, or resident. mi is the slab index of a message.

// storeUsage holds the sums from which the store's memory is computed.
type storeUsage struct {
	// These depend on what this node has paged out.
	messages    uint64 // weight of the resident messages
	paged       uint64 // weight of the messages and last values that are paged out
	pagedValues int    // number of last values among them

	// These are equal on all nodes.
	held         uint64 // weight of the messages that links hold, with their last values
	heldMessages int
	shares       int // number of pairs of a topic's chunk and a subscription that has deliveries in it
	plain        plainChunks
	history      historyUsage
}

// weightOf computes a message's weight, which must equal what memoryUsed counts for the message while it is resident.
// memoryUsed adds the weights of paged-out records back, so that paging does not change its result.
func (st *messageStore) weightOf(mi uint32) uint32 {
	msg := st.messages.At(mi)
	weight := uint32(messageCost + st.countCells(msg)*cellCost)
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

// addHolder counts a link that holds a message, and so keeps it resident.
func (st *messageStore) addHolder(mi uint32) {
	msg := st.messages.At(mi)
	msg.holders++
	if msg.holders == 1 {
		st.usage.held += st.weightWithValue(msg)
		st.usage.heldMessages++
	}
}

// removeHolder undoes addHolder.
func (st *messageStore) removeHolder(mi uint32) {
	msg := st.messages.At(mi)
	msg.holders--
	if msg.holders == 0 {
		st.usage.held -= st.weightWithValue(msg)
		st.usage.heldMessages--
	}
	st.touch(msg.chunk)
}

// weightWithValue returns the weight of a message together with its last value, if it is the newest with one.
func (st *messageStore) weightWithValue(msg *message) uint64 {
	if st.chunks.At(msg.chunk).newest.has(msg.seq) {
		return uint64(msg.weight) + valueCost
	}
	return uint64(msg.weight)
}

// residentTimers counts the timers of resident records.
func (st *messageStore) residentTimers() int { return st.timers.Len() - st.alarms.Len() }
