package state

import "github.com/oncemq/oncemq/internal/broker/command"

// keepOrigin notes where a dead letter's bytes are.
func (st *messageStore) keepOrigin(i uint32, from origin) {
	st.moved[i] = from
	st.apart[bodyChunk{from.inc, from.seq >> chunkBits}]++
	st.holders[from]++
}

// stands reports whether a message still exists at the place of its body. A topic's message may, while one of its
// subscriptions has made a dead letter of it.
func (st *messageStore) stands(at origin) bool {
	a := st.addresses.byInc[at.inc]
	return a != nil && st.find(a, at.seq) != 0
}

// forgetOrigin is for a dead letter that goes.
func (st *messageStore) forgetOrigin(i uint32) {
	from := st.moved[i]
	delete(st.moved, i)
	if st.holders[from]--; st.holders[from] == 0 {
		delete(st.holders, from)
	}
	at := bodyChunk{from.inc, from.seq >> chunkBits}
	if st.apart[at]--; st.apart[at] == 0 {
		delete(st.apart, at)
	}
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
