package state

import (
	"math/bits"

	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// This file stores the records of histories (history.go), and counts their memory apart from that of other messages.
// mi is the slab index of a message or a record, and a chunk is a block of 64 consecutive sequence numbers.

// putRecord stores a record of the message mi of s under the next position of the history a.
func (st *messageStore) putRecord(a *address, s *subscription, mi uint32, head, note []byte) {
	record := st.putMessage(a, a.nextSeq[0], st.messages.At(mi).size&sizeMask)
	st.setBodyRef(record, st.bodyOf(s.address, mi))
	if overlay := st.overlayOf(s, mi); overlay != nil {
		st.restoreOverlay(record, overlay)
	}
	st.keepHead(record, head, note, st.groupCode(mi))
	st.markCreated(record, nil)
	st.weigh(record) // at once, or it would count against the sends that follow in this entry
}

// isRecord reports whether a message is in a history.
func (st *messageStore) isRecord(msg *message) bool {
	return st.addresses.histories.count > 0 && st.addresses.bySlot[msg.address].history != nil
}

// firstRecord returns the position of the oldest record of a history that is not empty.
func (st *messageStore) firstRecord(a *address) uint64 {
	chunkNo, _ := a.usedChunks.Next(0)
	ch := st.chunks.At(st.chunk(a, chunkNo))
	return ch.seq(bits.TrailingZeros64(uint64(ch.present)))
}

// recordOf decodes a message's note.
func (st *messageStore) recordOf(mi uint32) forward.Record {
	_, note := st.headAndNote(mi)
	return forward.DecodeRecord(note)
}

// sentBy returns the commit that sent a message, or 0 if that wrote no record.
func (st *messageStore) sentBy(mi uint32) uint64 {
	if st.messages.At(mi).head&headNoted == 0 {
		return 0
	}
	_, note := st.headAndNote(mi)
	sentBy, _ := forward.Commits(note)
	return sentBy
}

// shownOverlay returns the overlay that selectors see. That of a record includes its note.
func (st *messageStore) shownOverlay(mi uint32) []byte {
	if !st.isRecord(st.messages.At(mi)) {
		return st.overlays[mi]
	}
	r := st.recordOf(mi)
	return r.Overlay(st.overlays[mi])
}

// peek returns the head and the note of a message that exists, without paging it in. They are valid until the next
// call of the store.
func (st *messageStore) peek(a *address, seq uint64) (head, note []byte) {
	if mi := st.resident(a, seq); mi != 0 {
		return st.headAndNote(mi)
	}
	r, head := st.storedMessage(a, seq)
	return head, r.note
}

// historyUsage is the part of the store's chunks and weights that belongs to histories. It is equal on all nodes.
type historyUsage struct {
	chunks int
	weight uint64
}

// pageable returns the cost of all records if they were in memory.
func (u historyUsage) pageable() uint64 { return u.weight + uint64(u.chunks)*chunkCost }

// historyMemory returns the bytes of state that histories take in addition to memoryUsed.
func (st *messageStore) historyMemory() uint64 {
	u, waiting := st.usage.history, st.waitingWeight()
	return st.cached(waiting+u.pageable()) - st.cached(waiting) + uint64(u.chunks)*historyChunkCost +
		uint64(st.addresses.histories.count)*historyCost + st.bodyRefs.recorded.cost()
}

// bodyCounts counts the records that refer to each body. A topic's message has a record for each subscription, so even
// counts above one must take only bits. Element i has, for each chunk, bit i of its 64 counts.
type bodyCounts []map[bodyChunk]uint64

// in returns a bit for each body of a chunk whose count is not 0.
func (c bodyCounts) in(at bodyChunk) (bodies uint64) {
	if mutant.On(mutant.RecordLosesBody) {
		return 0
	}
	for _, digit := range c {
		bodies |= digit[at]
	}
	return bodies
}

// change adds one to a body's count, or subtracts one. Either flips binary digits until there is nothing to carry.
func (c *bodyCounts) change(body bodyLocation, add bool) {
	at, bit := body.bit()
	for i := 0; ; i++ {
		if i == len(*c) && add {
			*c = append(*c, make(map[bodyChunk]uint64))
		}
		digit := (*c)[i]
		flipped := digit[at] ^ bit
		if flipped == 0 {
			delete(digit, at)
		} else {
			digit[at] = flipped
		}
		if (flipped&bit != 0) == add {
			return
		}
	}
}

func (c bodyCounts) cost() (bytes uint64) {
	for _, digit := range c {
		bytes += uint64(len(digit)) * bodyRefCost
	}
	return bytes
}
