package state

import "github.com/oncemq/oncemq/internal/broker/command"

// When a new address takes the name of a deleted one, the records so far become exempt from history-bytes. Otherwise
// its users could push out records that they may neither read nor erase. An auto-delete address is the exception,
// because it comes and goes in normal use, and would escape the limit.
//
// A deletion can take many entries. A record is late if its message is dropped after the name has been taken.

// succession is what a history knows of the addresses that have had its name.
type succession struct {
	since    uint64 // index of the entry that created the newest one
	isVacant bool   // that one has been deleted, and was not auto-delete
	// The records before the position end are exempt. Their messages have that many bytes, and limit was history-bytes
	// when the last one was added.
	end, bytes, limit uint64
	lateBytes         uint64 // of the late records since the entry since
	firstLate         uint64 // index of the first deletion with a late record among the exempt ones, or 0
}

// exceedsLimit reports whether the records that are not exempt exceed limit.
func (h *history) exceedsLimit(limit uint64) bool {
	return limit != 0 && h.address.bytes-h.succession.bytes > limit
}

// exceedsLowered reports whether limit has been lowered, and to less than the size of the exempt records.
func (x *succession) exceedsLowered(limit uint64) bool {
	return limit != 0 && (x.limit == 0 || limit < x.limit) && x.bytes > limit
}

// isLate reports whether a record of a would be late.
func (x *succession) isLate(a *address) bool { return a.deleting && a.deletedIn <= x.since }

func (x *succession) encode(dst []byte) []byte {
	dst = putBools(putUint(dst, x.since), x.isVacant)
	for _, n := range [...]uint64{x.end, x.bytes, x.limit, x.lateBytes, x.firstLate} {
		dst = putUint(dst, n)
	}
	return dst
}

// firstSuccession returns that of a new history, whose first record is from a.
func (ad *addressTable) firstSuccession(a *address) succession {
	if current := ad.byName[a.name]; current != nil {
		a = current
	}
	since, _ := command.SplitIndexPosition(uint64(a.inc))
	return succession{since: min(since, ad.entry.index), isVacant: a.deleting && a.temporary == nil}
}

// noteVacancy must be called when a is deleted.
func (ad *addressTable) noteVacancy(a *address) {
	if h := ad.histories.byOrigin[a.name]; h != nil && a.temporary == nil && !a.isSchedule {
		h.succession.isVacant = true
		ad.markAddress(h.address)
	}
}

// noteSuccessor must be called when a is created.
func (ad *addressTable) noteSuccessor(a *address) {
	h := ad.histories.byOrigin[a.name]
	if h == nil {
		return
	}
	x := &h.succession
	if x.isVacant {
		ad.exemptAll(h)
		x.lateBytes = 0
	}
	x.since = ad.entry.index
	x.isVacant = false
	ad.markAddress(h.address)
}

// noteLate must be called when a late record of a has been added to h.
func (ad *addressTable) noteLate(h *history, a *address, size uint64) {
	x := &h.succession
	if x.firstLate == 0 || a.deletedIn < x.firstLate {
		x.firstLate = a.deletedIn
	}
	x.lateBytes += size
	ad.exemptAll(h)
}

func (ad *addressTable) exemptAll(h *history) {
	x := &h.succession
	x.end = h.address.nextSeq[0]
	x.bytes = h.address.bytes
	x.limit = ad.policies.rulesOf(h.address).historyBytes
	ad.markAddress(h.address)
	ad.histories.exempted = append(ad.histories.exempted, h)
}

// uncountExempt must be called before h loses a record.
func (ad *addressTable) uncountExempt(h *history, record *message) {
	x := &h.succession
	if record.seq >= x.end {
		return
	}
	if x.bytes -= uint64(record.size & sizeMask); x.bytes == 0 {
		x.firstLate = 0
	}
	ad.markAddress(h.address)
}

// takeExempted empties historyIndex.exempted, and returns it.
func (ad *addressTable) takeExempted() []*history {
	all := ad.histories.exempted
	ad.histories.exempted = nil
	return all
}
