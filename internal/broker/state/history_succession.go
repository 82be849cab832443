package state

import "github.com/oncemq/oncemq/internal/broker/command"

// When an address with the name of a deleted one gets its first record, those so far become exempt from history-bytes.
// Otherwise its users could push out records that they may neither read nor erase. That does not apply if both are
// auto-delete, because such an address comes and goes in normal use, and would escape the limit.
//
// A deletion can take many entries. A record is late if a newer address has had one before it.

// succession is what a history knows of the addresses that have had its name.
type succession struct {
	// since and until are the indexes of the entries that created and deleted the newest one with a record. until is 0
	// while it exists.
	since, until  uint64
	wasAutoDelete bool
	// The records before the position end are exempt. Their messages have that many bytes, and limit is what
	// history-bytes was when the last one became exempt.
	end, bytes, limit uint64
	lateBytes         uint64 // of the late records since the entry since
	firstLate         uint64 // index of the first deletion with a late record among the exempt ones, or 0
}

// exceedsLimit reports whether the records that are not exempt exceed limit.
func (h *history) exceedsLimit(limit uint64) bool {
	return limit != 0 && h.address.bytes-h.succession.bytes > limit
}

// exceedsLowered reports whether limit is below both the size of the exempt records and the limit that they had.
func (x *succession) exceedsLowered(limit uint64) bool {
	return limit != 0 && (x.limit == 0 || limit < x.limit) && x.bytes > limit
}

// isLate reports whether a record of a would be late.
func (x *succession) isLate(a *address) bool { return a.deleting && a.deletedIn <= x.since }

func (x *succession) encode(dst []byte) []byte {
	dst = putBools(dst, x.wasAutoDelete)
	for _, n := range [...]uint64{x.since, x.until, x.end, x.bytes, x.limit, x.lateBytes, x.firstLate} {
		dst = putUint(dst, n)
	}
	return dst
}

// noteVacancy must be called when a is deleted.
func (hs *historian) noteVacancy(a *address) {
	if h := hs.addresses.histories.byOrigin[a.name]; h != nil && h.succession.until == 0 && !a.isSchedule {
		h.succession.until = hs.entry.index
		h.succession.wasAutoDelete = a.temporary != nil
		hs.addresses.markAddress(h.address)
	}
}

// noteOrigin must be called before a record of a is added to h.
func (hs *historian) noteOrigin(h *history, a *address) {
	x := &h.succession
	isSuccessor := x.until != 0 && (!a.deleting || a.deletedIn > x.until)
	if x.since != 0 && !isSuccessor {
		return
	}
	if isSuccessor && (!x.wasAutoDelete || a.temporary == nil) {
		hs.exemptAll(h)
	}
	created, _ := command.SplitIndexPosition(uint64(a.inc))
	x.since = min(created, hs.entry.index) // an extra incarnation lies beyond every index
	x.until = a.deletedIn
	x.wasAutoDelete = false
	x.lateBytes = 0
	hs.addresses.markAddress(h.address)
}

// noteLate must be called when a late record of a has been added to h.
func (hs *historian) noteLate(h *history, a *address, size uint64) {
	x := &h.succession
	if x.firstLate == 0 || a.deletedIn < x.firstLate {
		x.firstLate = a.deletedIn
	}
	x.lateBytes += size
	hs.exemptAll(h)
}

func (hs *historian) exemptAll(h *history) {
	x := &h.succession
	x.end = h.address.nextSeq[0]
	x.bytes = h.address.bytes
	x.limit = hs.policies.rulesOf(h.address).historyBytes
	hs.addresses.markAddress(h.address)
}

// uncountExempt must be called before h loses a record.
func (hs *historian) uncountExempt(h *history, record *message) {
	x := &h.succession
	if record.seq >= x.end {
		return
	}
	if x.bytes -= uint64(record.size & sizeMask); x.bytes == 0 {
		x.firstLate = 0
	}
	hs.addresses.markAddress(h.address)
}
