package state

import "github.com/oncemq/oncemq/internal/message/forward"

// This file reads the records of histories (history.go), and counts their memory apart from that of other messages.
// mi is the slab index of a message or a record, and a chunk is a block of 64 consecutive sequence numbers.

// recordOf decodes a message's note.
func (st *messageStore) recordOf(mi uint32) forward.Record {
	_, note := st.headAndNote(mi)
	return forward.DecodeRecord(note)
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

// retireIfFull has a new record's chunk paged out soon, if the record is its last. Records are rarely read, and would
// otherwise push waiting messages out of the cache.
func (st *messageStore) retireIfFull(mi uint32) {
	if msg := st.messages.At(mi); placeOf(msg.seq) == chunkSize-1 {
		st.cache.makeCold(&st.frames, st.chunks.At(msg.chunk).frame)
	}
}

// historyUsage is the part of the store's chunks and weights that belongs to histories. It is equal on all nodes.
type historyUsage struct {
	chunks int
	weight uint64
}

// pageable returns the cost of all records if they were in memory.
func (u historyUsage) pageable() uint64 { return u.weight + uint64(u.chunks)*chunkCost }

// bodyCounts counts the records that refer to each body. A topic's message has a record for each subscription, so even
// counts above one must take only bits. Element i has, for each chunk, bit i of its 64 counts.
type bodyCounts []map[bodyChunk]uint64

// in returns a bit for each body of a chunk whose count is not 0.
func (c bodyCounts) in(at bodyChunk) (bodies uint64) {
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
