package state

import (
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// alarm stands in for the timers of records that are paged out: those of a chunk's messages in one heap of
// messageStore.expiries, or the back-offs of one subscription's deliveries in that chunk. It pages each record in when
// it is due, and the record's own timer then takes over. It knows only the next few times, and then reads further
// ones from the stored records. Knowing just one would cost 64 reads a message if they fall due in random order.
type alarm struct {
	chunk        uint32 // slab index
	subscription uint32 // index in subscriptionTable.bySlot, or 0 for the timers of messages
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
