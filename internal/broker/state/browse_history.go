package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Period selects and orders the records of a history. The zero value has all of them, the oldest first.
type Period struct {
	// The messages left at or after Since and before Until, in ms since 1970. 0 sets no limit.
	Since, Until int64
	NewestFirst  bool
}

func (p Period) includes(left int64) bool { return left >= p.Since && (p.Until == 0 || left < p.Until) }

// scanHistory is scanAfter for the history scan.a. Like scanRange, it makes no progress after an error of the disk.
func (v *View) scanHistory(scan *browseScan, after uint64) (next uint64, more bool) {
	if scan.period == (Period{}) {
		return v.scanAddress(scan, scan.a, after)
	}
	next, more = after, true
	if v.store.disk.failed != nil {
		return next, more
	}
	defer catchPageFault(&v.store.disk.failed)
	span := v.spanOf(scan.a, scan.period)
	if !scan.period.NewestFirst {
		unread := v.scanRange(scan, max(span.From, after+1), span.To)
		return unread - 1, unread < span.To
	}
	if after != 0 {
		span.To = min(span.To, after)
	}
	for ; span.To > span.From && scan.limit > 0 && scan.steps < browseSteps; scan.steps++ {
		span.To--
		if mi := v.pager.find(scan.a, span.To); mi != 0 && v.backlog.has(scan.s, mi) {
			v.collect(scan, span.To, mi)
		}
	}
	return span.To, span.To > span.From
}

// spanOf returns positions of the history h that include all records of a period. It bisects, unless an operator has
// set the time since the first record, because then a later record may have an earlier time.
func (v *View) spanOf(h *address, p Period) Span {
	all := Span{h.history.first, h.nextSeq[0]}
	oldest, _ := v.recordFrom(h, all.From)
	committed, _ := command.SplitIndexPosition(oldest.Commit)
	if max(oldest.Index, committed) <= v.cluster.wall.last.Index {
		return all
	}
	firstSince := func(time int64) uint64 {
		low, high := all.From, all.To
		for low < high {
			middle := low + (high-low)/2
			if record, ok := v.recordFrom(h, middle); ok && record.Time < time {
				low = middle + 1
			} else {
				high = middle
			}
		}
		return low
	}
	span := all
	if p.Since != 0 {
		span.From = firstSince(p.Since)
	}
	if p.Until != 0 {
		span.To = firstSince(p.Until)
	}
	return span
}

// recordFrom returns the first record of h at or after a position. Erasing leaves positions without one.
func (v *View) recordFrom(h *address, position uint64) (record forward.Record, ok bool) {
	for end := h.nextSeq[0]; position < end; position = h.nextStored(position+1, end) {
		if v.store.exists(h, position) {
			_, note := v.store.peek(h, position)
			return forward.DecodeRecord(note), true
		}
	}
	return record, false
}
