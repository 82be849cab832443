package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// This file pages records in when their timers are due. store_alarm.go keeps the alarms that stand in for those timers.

// wake handles the timer of an alarm.
func (pg *pager) wake(t messageTimer) {
	al := pg.store.alarms.At(t.alarm)
	c, slot, expires := al.chunk, al.subscription, al.expires
	ch := pg.store.chunks.At(c)
	place := al.events.Pop().Place
	pg.store.setAlarm(pg.store.alarmOf(ch, slot, t.at, expires))
	if place != compact.Rest {
		if pg.wanted(ch, slot, ch.seq(place)) {
			pg.pageInDue(c, slot, ch.seq(place))
		}
		return
	}
	for seq := range ch.each(ch.present) {
		if !pg.wanted(ch, slot, seq) || ch.awaitsExpiry(slot, seq) != expires {
			continue
		}
		switch at := pg.storedTime(ch, slot, seq); {
		case at == 0 || heapFor(at) != heapFor(t.at):
		case earlier(t.at, at):
			pg.store.wakeAt(c, slot, seq, at)
		default:
			pg.pageInDue(c, slot, seq)
		}
	}
}

// pageInDue pages in a record that wakeAt has named, without its neighbours.
func (pg *pager) pageInDue(c, slot uint32, seq uint64) {
	ch := pg.store.chunks.At(c)
	if ch.paged.has(seq) {
		pg.pageIn(c, seq)
	}
	if slot != 0 {
		pg.deliveries.pageIn(pg.subscriptions.bySlot[slot], pg.store.residentIn(ch, seq))
	}
}

// storedTime reads when the timer of a paged-out record fires, or 0 if it has none.
func (pg *pager) storedTime(ch *chunk, slot uint32, seq uint64) int64 {
	if slot != 0 {
		return pg.deliveries.stored(pg.subscriptions.bySlot[slot], seq).backoff
	}
	r, _ := pg.store.storedMessage(pg.addresses.bySlot[ch.address], seq)
	return cmp.Or(r.due, r.expires)
}

// wanted reports whether a record is paged out, and is not just waiting to be deleted. In that case its timer would do
// nothing and use none of the entry's work budget, so one entry could page in any number of records.
func (pg *pager) wanted(ch *chunk, slot uint32, seq uint64) bool {
	a := pg.addresses.bySlot[ch.address]
	switch {
	case slot != 0:
		return pg.store.shareOf(ch, slot).paged.has(seq) && !pg.subscriptions.bySlot[slot].unreachable()
	case a.deleting || !ch.paged.has(seq):
		return false
	case !a.topic || ch.delayed.has(seq):
		return true
	}
	for _, sh := range pg.store.topicChunks.At(ch.topic).shares {
		if sh.delivered.has(seq) && !pg.subscriptions.bySlot[sh.subscription].deleting {
			return true
		}
	}
	return slices.ContainsFunc(a.subs, func(s *subscription) bool { return !s.deleting && s.priority(seq).cursor <= seq })
}
