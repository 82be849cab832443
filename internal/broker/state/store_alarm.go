package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// alarm stands in for the timers of records that are paged out: those of a chunk's messages in one heap of
// messageStore.expiries, or the back-offs of one subscription's deliveries in that chunk. It pages each record in when
// it is due, and the record's own timer then takes over. It knows only the next few times, and then reads further
// ones from the stored records. Knowing just one would cost 64 reads a message if they fall due in random order.
type alarm struct {
	chunk        uint32 // slab index
	subscription uint32 // index in addressTable.subscriptions, or 0 for the timers of messages
	timer        uint32 // for the first event
	// events has message times without their sign. It may still list records that have been paged in.
	events compact.Schedule
}

// alarmOf returns where the index of an alarm is kept. slot is its subscription, and at is any time of its heap.
func (st *messageStore) alarmOf(ch *chunk, slot uint32, at int64) *uint32 {
	if slot == 0 {
		return &ch.alarms[heapFor(at)]
	}
	return &st.shareOf(ch, slot).alarm // back-offs all measure a duration, and so share a heap
}

// wakeAt makes sure that a paged-out record of the chunk c is paged in at a message time. The record is the message
// seq, or its delivery in a topic's subscription if slot is not 0.
func (st *messageStore) wakeAt(c, slot uint32, seq uint64, at int64) {
	ref := st.alarmOf(st.chunks.At(c), slot, at)
	if *ref == 0 {
		*ref = st.alarms.Alloc()
		*st.alarms.At(*ref) = alarm{chunk: c, subscription: slot}
		st.alarms.At(*ref).timer = st.addTimer(messageTimer{at: at, alarm: *ref})
	}
	st.alarms.At(*ref).events.Add(compact.Event{At: uint64(max(at, -at)), Place: placeOf(seq)})
	st.setAlarm(ref)
}

// setAlarm sets an alarm's timer to its first event, or drops the alarm if it has none.
func (st *messageStore) setAlarm(ref *uint32) {
	al := st.alarms.At(*ref)
	first, ok := al.events.First()
	if !ok {
		st.dropAlarm(ref)
		return
	}
	t, at := st.timers.At(al.timer), int64(first.At)
	if t.at < 0 {
		at = -at
	}
	if at != t.at || t.heapIndex == 0 {
		st.heapOf(at).remove(st, al.timer)
		t.at = at
		st.heapOf(at).push(st, al.timer)
	}
}

// dropAlarm removes an alarm, if there is one.
func (st *messageStore) dropAlarm(ref *uint32) {
	if *ref != 0 {
		st.removeTimer(st.alarms.At(*ref).timer)
		st.alarms.Release(*ref)
		*ref = 0
	}
}

// wake handles the timer of an alarm.
func (st *messageStore) wake(t messageTimer) {
	al := st.alarms.At(t.alarm)
	c, slot := al.chunk, al.subscription
	ch := st.chunks.At(c)
	place := al.events.Pop().Place
	st.setAlarm(st.alarmOf(ch, slot, t.at))
	if place != compact.Rest {
		if st.wanted(ch, slot, ch.seq(place)) {
			st.pageInDue(c, slot, ch.seq(place))
		}
		return
	}
	for seq := range ch.each(ch.present) {
		if !st.wanted(ch, slot, seq) {
			continue
		}
		switch at := st.storedTime(ch, slot, seq); {
		case at == 0 || heapFor(at) != heapFor(t.at):
		case earlier(t.at, at):
			st.wakeAt(c, slot, seq, at)
		default:
			st.pageInDue(c, slot, seq)
		}
	}
}

// pageInDue pages in a record that wakeAt has named, without its neighbours.
func (st *messageStore) pageInDue(c, slot uint32, seq uint64) {
	ch := st.chunks.At(c)
	if ch.paged.has(seq) {
		st.pageIn(c, seq)
	}
	if slot != 0 {
		st.pageInDelivery(st.addresses.subscriptions[slot], st.residentIn(ch, seq))
	}
}

// storedTime reads when the timer of a paged-out record fires, or 0 if it has none.
func (st *messageStore) storedTime(ch *chunk, slot uint32, seq uint64) int64 {
	if slot != 0 {
		return st.storedDelivery(st.addresses.subscriptions[slot], seq).backoff
	}
	r, _ := st.storedMessage(st.addresses.bySlot[ch.address], seq)
	return cmp.Or(r.due, r.expires)
}

// wanted reports whether a record is paged out, and is not just waiting to be deleted. In that case its timer would do
// nothing and use none of the entry's work budget, so one entry could page in any number of records.
func (st *messageStore) wanted(ch *chunk, slot uint32, seq uint64) bool {
	a := st.addresses.bySlot[ch.address]
	switch {
	case slot != 0:
		return st.shareOf(ch, slot).paged.has(seq) && !st.addresses.subscriptions[slot].unreachable()
	case a.deleting || !ch.paged.has(seq):
		return false
	case !a.topic || ch.delayed.has(seq):
		return true
	}
	for _, sh := range st.topicChunks.At(ch.topic).shares {
		if sh.delivered.has(seq) && !st.addresses.subscriptions[sh.subscription].deleting {
			return true
		}
	}
	return slices.ContainsFunc(a.subs, func(s *subscription) bool { return !s.deleting && s.priority(seq).cursor <= seq })
}
