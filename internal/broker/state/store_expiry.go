package state

import (
	"cmp"
	"math"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// All times here are message times. A positive one is a wall-clock time. A negative one is a negated steady time,
// which measures a duration such as a TTL and ignores an operator's changes to the clock. 0 means none. mi is the
// slab index of a message, and 0 means none.

// messageTimer is a message's only timer. It first ends the message's delay, if there is one, and then expires
// the message. If it fires while a link holds the message, it leaves its heap, and rearm puts it back when the
// message is returned. It has no pointers, so the garbage collector need not scan it.
type messageTimer struct {
	at        int64  // when it fires
	expires   int64  // when the message expires, or 0 for never
	message   uint32 // slab index
	heapIndex uint32 // index in its heap + 1, or 0 if it is in none
	// subscription is non-zero if this is not the message's own timer, but one that ends its redelivery delay in a
	// topic's subscription (deliveryTable.backoffs). It is an index in subscriptionTable.bySlot.
	subscription uint32
	// alarm is set instead of message if this timer stands for those of records that are paged out of memory. It is
	// an index in messageStore.alarms.
	alarm uint32
}

// expiryOf returns when a message that arrives now expires, or 0 for never. A TTL counts from the arrival, so
// the sender's clock does not matter. Without a TTL, the absolute expiry time in the properties applies (AMQP
// 1.0 sections 3.2.1 and 3.2.4).
func expiryOf(head *msgcodec.Head, t *wallClock) int64 {
	if ttl := head.TTL(); ttl > 0 {
		return t.after(int64(ttl))
	}
	return head.ExpiryTime()
}

// setTimer starts the timer of a message that has none. expires and due are message times, or 0. A message with
// a due time is flagged as delayed.
func (st *messageStore) setTimer(mi uint32, expires, due int64) {
	msg := st.messages.At(mi)
	msg.size &^= flagDelayed
	if due != 0 {
		msg.size |= flagDelayed
	}
	if at := cmp.Or(due, expires); at != 0 {
		msg.timer = st.addTimer(messageTimer{at: at, expires: expires, message: mi})
	}
}

// addTimer starts a timer and returns its index.
func (st *messageStore) addTimer(t messageTimer) uint32 {
	i := st.timers.Alloc()
	*st.timers.At(i) = t
	st.heapOf(t.at).push(st, i)
	return i
}

// removeTimer undoes addTimer.
func (st *messageStore) removeTimer(i uint32) {
	st.disarm(i)
	st.timers.Release(i)
}

// disarm takes a timer out of whichever heap has it.
func (st *messageStore) disarm(i uint32) {
	kind := heapFor(st.timers.At(i).at)
	st.expiries[kind].remove(st, i)
	st.stalled[kind].remove(st, i)
}

// stall sets a disarmed timer aside for as long as forwards wait. It keeps its place in the order of all timers.
func (st *messageStore) stall(i uint32) { st.stalled[heapFor(st.timers.At(i).at)].push(st, i) }

// reviewStalled makes the stalled timers fire again, because a changed policy may have ended their forwards.
func (st *messageStore) reviewStalled() {
	for kind, h := range st.stalled {
		for _, i := range h {
			st.expiries[kind].push(st, i)
		}
		st.stalled[kind] = nil
	}
}

// firstTimer returns the next timer to fire among those of one kind (see heapFor), or 0.
func (st *messageStore) firstTimer(kind int) (first uint32) {
	if h := st.expiries[kind]; len(h) > 0 {
		first = h[0]
	}
	if h := st.stalled[kind]; len(h) > 0 && !st.totals.forwardsWait() && (first == 0 || st.firesBefore(h[0], first)) {
		first = h[0]
	}
	return first
}

// dueTimer returns the next timer that is due, or 0. Those in wall-clock time come first.
func (st *messageStore) dueTimer() uint32 {
	for kind := range st.expiries {
		if i := st.firstTimer(kind); i != 0 && st.cluster.wall.reached(st.timers.At(i).at) {
			return i
		}
	}
	return 0
}

// heapOf returns the heap for a message time. Wall-clock and steady times have separate heaps, because setting
// the clock shifts one against the other.
func (st *messageStore) heapOf(at int64) *expiryHeap { return &st.expiries[heapFor(at)] }

func heapFor(at int64) int {
	if at < 0 {
		return 1
	}
	return 0
}

// earlier reports whether a comes before b. Both must be from the same heap, and so have the same sign.
func earlier(a, b int64) bool { return max(a, -a) < max(b, -b) }

// forgetTimer removes a message's timer and its entry in st.lifetimes, if it has them.
func (st *messageStore) forgetTimer(msg *message) {
	if msg.timer != 0 {
		delete(st.lifetimes, st.timers.At(msg.timer).message)
		st.removeTimer(msg.timer)
		msg.timer = 0
	}
}

// expiresAt returns when a message expires, or 0 for never.
func (st *messageStore) expiresAt(mi uint32) int64 {
	if t := st.messages.At(mi).timer; t != 0 {
		return st.timers.At(t).expires
	}
	return 0
}

// due returns when a delayed message becomes available, or 0 if it is not delayed.
func (st *messageStore) due(mi uint32) int64 {
	if msg := st.messages.At(mi); msg.size&flagDelayed != 0 {
		return st.timers.At(msg.timer).at
	}
	return 0
}

// expired reports whether a message's expiry time has passed.
func (st *messageStore) expired(mi uint32) bool {
	at := st.expiresAt(mi)
	return at != 0 && st.cluster.wall.reached(at)
}

// nextExpiry returns the wall-clock time at which the next timer fires, or Never.
func (st *messageStore) nextExpiry() int64 {
	next := int64(Never)
	for kind := range st.expiries {
		if i := st.firstTimer(kind); i != 0 {
			next = min(next, st.cluster.wall.toWall(st.timers.At(i).at))
		}
	}
	return next
}

// timerTurn returns in how many subscriptions a message's timer may act each time that it fires.
func (st *messageStore) timerTurn() int {
	if !st.cluster.has(command.TimersTakeTurns) {
		return math.MaxInt
	}
	return max(1, st.entry.minSteps)
}

// rearm puts a message's timer back in its heap, if it has fired without finishing: the message was held, too many
// subscriptions had it, or its copies did not fit.
func (st *messageStore) rearm(mi uint32) {
	if t := st.messages.At(mi).timer; t != 0 && st.timers.At(t).heapIndex == 0 {
		st.heapOf(st.timers.At(t).at).push(st, t)
	}
}

// expiryHeap is a min-heap of timer indexes. Ties are broken by address, sequence number and subscription, so
// the order is the same on all nodes.
type expiryHeap []uint32

func (h expiryHeap) less(st *messageStore, i, j int) bool { return st.firesBefore(h[i], h[j]) }

// firesBefore compares two timers of the same kind.
func (st *messageStore) firesBefore(i, j uint32) bool {
	a, b := st.timers.At(i), st.timers.At(j)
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
	return a.subscriptionID(st) < b.subscriptionID(st)
}

// position returns the address slot and the sequence number of a timer's message. An alarm's timer uses the first
// number of its chunk, so that it fires no later than the timers that it represents.
func (t *messageTimer) position(st *messageStore) (slot uint32, seq uint64) {
	if t.alarm != 0 {
		ch := st.chunks.At(st.alarms.At(t.alarm).chunk)
		return ch.address, ch.seq(0)
	}
	msg := st.messages.At(t.message)
	return msg.address, msg.seq
}

// isExpiry reports whether the timer expires a message, or is an alarm for such timers.
func (t *messageTimer) isExpiry(st *messageStore) bool {
	if t.alarm != 0 {
		return st.alarms.At(t.alarm).expires
	}
	return t.subscription == 0 && st.messages.At(t.message).size&flagDelayed == 0
}

// subscriptionID returns the ID of the subscription whose back-off the timer ends, or 0 for a message's own timer.
func (t *messageTimer) subscriptionID(st *messageStore) uint64 {
	if t.subscription == 0 {
		return 0
	}
	return st.subscriptions.bySlot[t.subscription].id
}

func (h expiryHeap) swap(st *messageStore, i, j int) {
	h[i], h[j] = h[j], h[i]
	st.timers.At(h[i]).heapIndex, st.timers.At(h[j]).heapIndex = uint32(i+1), uint32(j+1)
}

func (h *expiryHeap) push(st *messageStore, t uint32) {
	*h = append(*h, t)
	st.timers.At(t).heapIndex = uint32(len(*h))
	h.fix(st, len(*h)-1)
}

// remove takes a timer out of the heap, if it is there.
func (h *expiryHeap) remove(st *messageStore, t uint32) {
	place := st.timers.At(t).heapIndex
	if place == 0 || int(place) > len(*h) || (*h)[place-1] != t {
		return
	}
	i, last := int(place-1), len(*h)-1
	h.swap(st, i, last)
	*h = (*h)[:last]
	st.timers.At(t).heapIndex = 0
	if i < last {
		h.fix(st, i)
	}
}

// fix moves the timer at index i up or down until the heap is in order again.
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

// remainingTTL returns the time in ms until a message expires, but at least 1. It returns 0 if the message
// never expires.
func (st *messageStore) remainingTTL(mi uint32) uint64 {
	at := st.expiresAt(mi)
	if at == 0 {
		return 0
	}
	return uint64(max(1, st.cluster.wall.toWall(at)-st.cluster.wall.now))
}
