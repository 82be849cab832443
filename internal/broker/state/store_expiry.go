package state

import (
	"cmp"

	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// expiry is when a message expires, or before that is due. It stands in a heap by that moment while it isn't in a
// link's hands. No pointers [5.1].
type expiry struct {
	at      int64 // a moment (civilTime.in)
	expires int64 // another, 0: never
	message uint32
	place   uint32 // in its heap of messageStore.expiries + 1, 0: not there
	// delivery is set if this is not the message's timer, but ends one subscription's back-off (messageStore.backoffs).
	delivery uint32
	// page is set instead of message if this is the earliest expiry in a chunk that is paged out.
	page uint32
}

// expiryOf is the moment when a message that comes now expires, 0: never. A ttl counts from its coming, so that the
// clock of who sent it doesn't matter; without one the absolute time of the properties holds (AMQP 1.0 3.2.1, 3.2.4).
func expiryOf(head *msgcodec.Head, t *civilTime) int64 {
	if ttl := head.TTL(); ttl > 0 {
		return t.in(int64(ttl))
	}
	return head.ExpiryTime()
}

// setTimer gives a message without a timer the moments at which it expires and is due, 0 where there is none. A
// message that is due later is delayed.
func (st *messageStore) setTimer(mi uint32, expires, due int64) {
	p := st.messages.at(mi)
	p.size &^= flagDelayed
	if due != 0 {
		p.size |= flagDelayed
	}
	if at := cmp.Or(due, expires); at != 0 {
		p.timer = st.addTimer(expiry{at: at, expires: expires, message: mi})
	}
}

// addTimer starts a timer and returns its index.
func (st *messageStore) addTimer(t expiry) uint32 {
	i := st.timers.alloc()
	*st.timers.at(i) = t
	st.heapOf(t.at).push(st, i)
	return i
}

// removeTimer undoes addTimer.
func (st *messageStore) removeTimer(i uint32) {
	st.heapOf(st.timers.at(i).at).remove(st, i)
	st.timers.release(i)
}

// heapOf is the heap of a moment: each of the two times has its own, since SetTime moves one against the other.
func (st *messageStore) heapOf(moment int64) *expiryHeap { return &st.expiries[heapFor(moment)] }

func heapFor(moment int64) int {
	if moment < 0 {
		return 1
	}
	return 0
}

// earlier compares two moments of the same heap.
func earlier(a, b int64) bool { return max(a, -a) < max(b, -b) }

// forgetTimer is for a message that goes, and before another setTimer.
func (st *messageStore) forgetTimer(p *message) {
	if p.timer != 0 {
		delete(st.lifetimes, st.timers.at(p.timer).message)
		st.removeTimer(p.timer)
		p.timer = 0
	}
}

// expiresAt is when a message expires, 0: never.
func (st *messageStore) expiresAt(mi uint32) int64 {
	if t := st.messages.at(mi).timer; t != 0 {
		return st.timers.at(t).expires
	}
	return 0
}

// due is when a message that is delayed arrives, 0 of any other.
func (st *messageStore) due(mi uint32) int64 {
	if p := st.messages.at(mi); p.size&flagDelayed != 0 {
		return st.timers.at(p.timer).at
	}
	return 0
}

// expired says that a message's moment has come.
func (st *messageStore) expired(mi uint32) bool {
	at := st.expiresAt(mi)
	return at != 0 && st.cluster.civil.reached(at)
}

// nextExpiry is when the next one is due, in civil time.
func (st *messageStore) nextExpiry() int64 {
	next := int64(Never)
	for _, h := range st.expiries {
		if len(h) > 0 {
			next = min(next, st.cluster.civil.when(st.timers.at(h[0]).at))
		}
	}
	return next
}

// rearm puts a message that waits again among those that will expire.
func (st *messageStore) rearm(mi uint32) {
	if t := st.messages.at(mi).timer; t != 0 && st.timers.at(t).place == 0 {
		st.heapOf(st.timers.at(t).at).push(st, t)
	}
}

// expiryHeap has timers by their moments; what is equal goes by address and number, so the order is total.
type expiryHeap []uint32

func (h expiryHeap) less(st *messageStore, i, j int) bool {
	a, b := st.timers.at(h[i]), st.timers.at(h[j])
	if a.at != b.at {
		return earlier(a.at, b.at)
	}
	aSlot, aSeq := a.position(st)
	bSlot, bSeq := b.position(st)
	if aSlot != bSlot {
		return st.addresses.bySlot[aSlot].inc < st.addresses.bySlot[bSlot].inc
	}
	if aSeq != bSeq {
		return aSeq < bSeq
	}
	return a.subscription(st) < b.subscription(st)
}

// position returns the address's slot and the number of a timer's message. A page has the first number of its chunk,
// so that its timer comes no later than those it stands for.
func (t *expiry) position(st *messageStore) (slot uint32, seq uint64) {
	if t.page != 0 {
		summary := st.pager.pages.at(t.page)
		return summary.address, summary.no << chunkBits
	}
	p := st.messages.at(t.message)
	return p.address, p.seq
}

// subscription returns the id of the subscription whose back-off the timer ends, or 0 for a message's own timer.
func (t *expiry) subscription(st *messageStore) uint64 {
	if t.delivery == 0 {
		return 0
	}
	return st.subscriptionOf(st.deliveries.at(t.delivery)).id
}

// reached says that the moment of the first has come.
func (h expiryHeap) reached(st *messageStore) bool {
	return len(h) > 0 && st.cluster.civil.reached(st.timers.at(h[0]).at)
}

func (h expiryHeap) swap(st *messageStore, i, j int) {
	h[i], h[j] = h[j], h[i]
	st.timers.at(h[i]).place, st.timers.at(h[j]).place = uint32(i+1), uint32(j+1)
}

func (h *expiryHeap) push(st *messageStore, t uint32) {
	*h = append(*h, t)
	st.timers.at(t).place = uint32(len(*h))
	h.fix(st, len(*h)-1)
}

// remove takes a timer out, if it is there.
func (h *expiryHeap) remove(st *messageStore, t uint32) {
	place := st.timers.at(t).place
	if place == 0 {
		return
	}
	i, last := int(place-1), len(*h)-1
	h.swap(st, i, last)
	*h = (*h)[:last]
	st.timers.at(t).place = 0
	if i < last {
		h.fix(st, i)
	}
}

func (h expiryHeap) fix(st *messageStore, i int) {
	for i > 0 && h.less(st, i, (i-1)/2) {
		h.swap(st, i, (i-1)/2)
		i = (i - 1) / 2
	}
	for {
		down := 2*i + 1
		if down >= len(h) {
			return
		}
		if down+1 < len(h) && h.less(st, down+1, down) {
			down++
		}
		if !h.less(st, down, i) {
			return
		}
		h.swap(st, i, down)
		i = down
	}
}

// remainingTTL is the time in ms until a message expires, at least 1; it is 0 if the message never expires.
func (st *messageStore) remainingTTL(mi uint32) uint64 {
	at := st.expiresAt(mi)
	if at == 0 {
		return 0
	}
	return uint64(max(1, st.cluster.civil.when(at)-st.cluster.civil.now))
}
