package state

import "github.com/oncemq/oncemq/internal/broker/command"

// bodyHolds counts, for each body, the messages elsewhere that use it. It stays in memory while those messages are
// paged out, so it takes one bit for a body with a single holder.
type bodyHolds struct {
	held   map[bodyChunk]uint64 // a bit for each body that has a holder
	others map[origin]uint32    // holders beyond the first
	bodies int                  // bits in held
}

func (o origin) bit() (bodyChunk, uint64) {
	return bodyChunk{o.inc, o.seq >> chunkBits}, 1 << (o.seq & (chunkSize - 1))
}

// has reports whether a body has a holder.
func (h *bodyHolds) has(body origin) bool {
	at, bit := body.bit()
	return h.held[at]&bit != 0
}

// inChunk reports whether any body of a chunk has a holder.
func (h *bodyHolds) inChunk(a *address, no uint64) bool { return h.held[bodyChunk{a.inc, no}] != 0 }

func (h *bodyHolds) add(body origin) {
	if at, bit := body.bit(); h.held[at]&bit == 0 {
		h.held[at] |= bit
		h.bodies++
	} else {
		h.others[body]++
	}
}

func (h *bodyHolds) remove(body origin) {
	switch n := h.others[body]; n {
	case 0:
		h.bodies--
		at, bit := body.bit()
		if h.held[at] &^= bit; h.held[at] == 0 {
			delete(h.held, at)
		}
	case 1:
		delete(h.others, body)
	default:
		h.others[body] = n - 1
	}
}

// cost is what the holds count against the memory budget. Before level 3 every body had an entry of its own.
func (h *bodyHolds) cost(cl *clusterState) uint64 {
	if cl.since(command.Level3) {
		return uint64(len(h.held)+len(h.others)) * holderCost
	}
	return uint64(h.bodies) * holderCost
}

// keepOrigin notes where a dead letter's bytes are.
func (st *messageStore) keepOrigin(i uint32, from origin) {
	st.moved[i] = from
	st.holds.add(from)
}

// stands reports whether a message still exists at the place of its body. A topic's message may, while one of its
// subscriptions has made a dead letter of it.
func (st *messageStore) stands(at origin) bool {
	a := st.addresses.byInc[at.inc]
	return a != nil && (st.resident(a, at.seq) != 0 || st.pagedOut(a, at.seq))
}

// forgetOrigin is for a dead letter that goes.
func (st *messageStore) forgetOrigin(i uint32) {
	st.holds.remove(st.moved[i])
	delete(st.moved, i)
}

// bodyChunk names the bodies of a chunk of a queue, which may be deleted already.
type bodyChunk struct {
	inc command.Incarnation
	no  uint64
}

// origin is where the body of a dead letter is, or of a message that was fed to an address with wildcards.
type origin struct {
	inc command.Incarnation
	seq uint64
	// shared: it was a topic's, so that others may have it too.
	shared bool
}

// origin reads the value of a keyMoved.
func (f *fields) origin() origin {
	return origin{command.Incarnation(f.be64()), f.be64(), f.byte()&1 != 0}
}
