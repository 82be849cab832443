package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/slab"
	"github.com/oncemq/oncemq/internal/varint"
)

// A body is stored once, under the key of the message that first had it. A dead letter or copy has a reference to
// that location instead, and the body stays on disk until the original message and all references are gone. A chunk
// is a block of 64 consecutive sequence numbers of one address. An incarnation is the ID of an address from its
// creation to its deletion.

// bodyRefs counts the references to each body. It stays in memory even while the referring messages are paged
// out to disk, so it is compact: a body with a single reference takes one bit.
type bodyRefs struct {
	referenced map[bodyChunk]uint64    // for each chunk, a bit for each body that is referenced
	others     map[bodyLocation]uint32 // number of references beyond the first
	bodies     int                     // number of bits set in referenced
	// recorded has the references from histories, which the other fields and cost leave out.
	recorded bodyCounts
}

// bit returns the key and the bit of a body in bodyRefs.referenced.
func (o bodyLocation) bit() (bodyChunk, uint64) {
	return bodyChunk{o.inc, o.seq >> chunkBits}, 1 << (o.seq & (chunkSize - 1))
}

// has reports whether a body is referenced.
func (h *bodyRefs) has(body bodyLocation) bool {
	at, bit := body.bit()
	return (h.referenced[at]|h.recorded.in(at))&bit != 0
}

// inChunk reports whether any body of a chunk is referenced.
func (h *bodyRefs) inChunk(a *address, chunkNo uint64) bool {
	at := bodyChunk{a.inc, chunkNo}
	return h.referenced[at]|h.recorded.in(at) != 0
}

func (h *bodyRefs) add(body bodyLocation) {
	if at, bit := body.bit(); h.referenced[at]&bit == 0 {
		h.referenced[at] |= bit
		h.bodies++
	} else {
		h.others[body]++
	}
}

func (h *bodyRefs) remove(body bodyLocation) {
	switch n := h.others[body]; n {
	case 0:
		h.bodies--
		at, bit := body.bit()
		if h.referenced[at] &^= bit; h.referenced[at] == 0 {
			delete(h.referenced, at)
		}
	case 1:
		delete(h.others, body)
	default:
		h.others[body] = n - 1
	}
}

// cost returns the memory cost of the references. Below feature level 3, each body is counted separately.
func (h *bodyRefs) cost(cl *clusterState) uint64 {
	if cl.has(command.SharedBodyCost) {
		return uint64(len(h.referenced)+len(h.others)) * bodyRefCost
	}
	return uint64(h.bodies) * bodyRefCost
}

// setBody keeps the location of a resident message's body in moved. It does not count the reference.
func (msg *message) setBody(moved *slab.Slab[bodyLocation], at bodyLocation) {
	if msg.body == 0 {
		msg.body = moved.Alloc()
	}
	msg.size |= flagMoved
	*moved.At(msg.body) = at
}

// forgetBody frees the location that setBody has kept, if any. The message must be about to leave memory.
func (msg *message) forgetBody(moved *slab.Slab[bodyLocation]) {
	if msg.body != 0 {
		moved.Release(msg.body)
		msg.body = 0
	}
}

// setBodyRef records that a message's body is stored at another location.
func (st *messageStore) setBodyRef(i uint32, from bodyLocation) {
	msg := st.messages.At(i)
	msg.setBody(&st.moved, from)
	if st.addresses.isRecord(msg) {
		st.bodyRefs.recorded.change(from, true)
	} else {
		st.bodyRefs.add(from)
	}
}

// bodyOf returns where the body of a message of a is stored, or will be at the end of the entry.
func (st *messageStore) bodyOf(a *address, i uint32) bodyLocation {
	msg := st.messages.At(i)
	if msg.size&flagMoved != 0 {
		return *st.moved.At(msg.body)
	}
	return bodyLocation{a.inc, msg.seq, a.topic}
}

// existsAt reports whether the message under whose key a body is stored still exists. It does, for example, if
// only one of a topic's subscriptions has dead-lettered it.
func (st *messageStore) existsAt(at bodyLocation) bool {
	a := st.addresses.byInc[at.inc]
	return a != nil && st.exists(a, at.seq)
}

// dropBodyRef undoes setBodyRef.
func (st *messageStore) dropBodyRef(i uint32) {
	msg := st.messages.At(i)
	from := *st.moved.At(msg.body)
	if st.addresses.isRecord(msg) {
		st.bodyRefs.recorded.change(from, false)
	} else {
		st.bodyRefs.remove(from)
	}
	msg.forgetBody(&st.moved)
}

// bodyChunk identifies the bodies of one chunk of an address. The address may already have been deleted.
type bodyChunk struct {
	inc    command.Incarnation
	number uint64
}

// bodyLocation identifies a stored body by the message under whose key it was first stored. Dead letters and
// wildcard copies refer to it instead of storing the body again.
type bodyLocation struct {
	inc command.Incarnation
	seq uint64
	// shared is true if the body came from a topic, so that other messages may refer to it too.
	shared bool
}

// append encodes the value of a body reference.
func (o bodyLocation) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(o.inc))
	return putBools(binary.BigEndian.AppendUint64(dst, o.seq), o.shared)
}

// readBodyLocation decodes the value of a body reference.
func readBodyLocation(f *varint.Reader) bodyLocation {
	return bodyLocation{command.Incarnation(f.BigEndian64()), f.BigEndian64(), f.Byte()&1 != 0}
}
