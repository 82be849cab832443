package state

import (
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// alarm stands in for the timers of records that are paged out: the delays or the expiries of a chunk's messages in
// one heap, or the back-offs of one subscription's deliveries in that chunk. It pages each record in when it is due,
// and the record's own timer then takes over. It knows only the next few times, and then reads further ones from the
// stored records. Knowing just one would cost 64 reads a message if they fall due in random order.
type alarm struct {
	chunk        uint32 // slab index
	subscription uint32 // index in subscriptionTable.bySlot, or 0 for the timers of messages
	timer        uint32 // for the first event
	expires      bool   // its timers expire messages, and do not end delays
	// events has message times without their sign. It may still list records that have been paged in.
	events compact.Schedule
}

// alarmOf returns where the index of an alarm is kept. slot is its subscription, and at is any time of its heap.
func (st *messageStore) alarmOf(ch *chunk, slot uint32, at int64, expires bool) *uint32 {
	switch {
	case slot != 0:
		return &st.shareOf(ch, slot).alarm // back-offs all measure a duration, and so share a heap
	case expires: // apart from delays, because only expiries wait for disk space
		return &ch.alarms[len(st.expiries)+heapFor(at)]
	}
	return &ch.alarms[heapFor(at)]
}

// awaitsExpiry reports whether the timer of a paged-out record, as wakeAt names it, would expire the message.
func (ch *chunk) awaitsExpiry(slot uint32, seq uint64) bool { return slot == 0 && !ch.delayed.has(seq) }

// wakeAt makes sure that a paged-out record of the chunk c is paged in at a message time. The record is the message
// seq, or its delivery in a topic's subscription if slot is not 0.
func (st *messageStore) wakeAt(c, slot uint32, seq uint64, at int64) {
	ch := st.chunks.At(c)
	expires := ch.awaitsExpiry(slot, seq)
	ref := st.alarmOf(ch, slot, at, expires)
	if *ref == 0 {
		*ref = st.alarms.Alloc()
		*st.alarms.At(*ref) = alarm{chunk: c, subscription: slot, expires: expires}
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
		st.disarm(al.timer)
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
