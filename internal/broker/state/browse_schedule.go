package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// Browse lists a topic's schedule (addresses_schedule.go) before the topic's other messages, so a message that becomes
// due during a scan is not missed. Both number their messages from 1. A position in the schedule therefore has the
// highest bit of the counter set, which no address reaches.

const scheduledBit = 1 << (seqnum.CounterBits - 1)

// isScheduled also wants the next bit clear, because a counter of all ones stands for the end of a priority.
func isScheduled(position uint64) bool {
	return position&(scheduledBit|scheduledBit>>1) == scheduledBit
}

// scanSchedule is scanAfter for the schedule of a topic, which must have one.
func (v *View) scanSchedule(scan *browseScan, topic *address, after uint64) (next uint64, more bool) {
	first := len(scan.list)
	next, more = v.scanAfter(scan, topic.schedule.queue, topic.schedule.resumeIndex(after), after&^scheduledBit)
	for i := first; i < len(scan.list); i++ {
		x := &scan.list[i]
		x.Position |= scheduledBit
		rest := msgcodec.MapWithout(x.Overlay, annotationClient)
		x.Overlay = nil
		if rest.Len() > 0 {
			x.Overlay = rest.Bytes()
		}
	}
	return next | scheduledBit, more
}

// StoredAs returns the arguments of ReadMessage for a position that Browse has listed, or zeros if its address is gone.
func (v *View) StoredAs(name string, position uint64) (inc command.Incarnation, message uint64) {
	a := v.addresses.byName[name]
	if a != nil && isScheduled(position) {
		a = a.schedule
		position &^= scheduledBit
	}
	if a == nil {
		return 0, 0
	}
	return a.inc, position
}
