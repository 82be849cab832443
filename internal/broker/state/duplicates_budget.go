package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file shares the memory for duplicate IDs among the addresses. A window holds the IDs of one address.

const (
	// NoIDLimit stands for the number of duplicate IDs of an address that only time and memory limit. It is the highest
	// integer that JSON represents exactly.
	NoIDLimit = 1 << 53
	// promisedIDs is the default limit below feature level 11.
	promisedIDs = 20_000
	// quietIDs is how many IDs an address keeps for as long as any other has more, whatever their policies.
	quietIDs = 1000
)

// limitOf returns the most IDs that an address with those rules remembers.
func (dt *duplicateTable) limitOf(r *rules) uint64 {
	if r.explicitDuplicates || !dt.cluster.has(command.IDsFillMemory) {
		return r.duplicates
	}
	return NoIDLimit
}

// evictionRank is lowest for the window that loses IDs first. Busy windows come before quiet ones. Among each, those
// with an explicit limit come last, and larger ones before smaller ones.
func (w *duplicateWindow) evictionRank() int64 {
	const class = 1 << 40 // above any count
	rank := class - int64(w.count())
	if w.count() <= quietIDs {
		rank += 2 * class
	}
	if w.explicit {
		rank += class
	}
	return rank
}

// overBudget reports whether duplicate IDs use too much memory, or are kept for too many addresses.
func (dt *duplicateTable) overBudget() bool {
	budget := dt.totals.capacity.budget
	tooLarge := budget > 0 && dt.duplicateBytes() > budget/100*duplicateShare
	return tooLarge || len(dt.byName) > dt.maxWindows
}

// duplicateBytes returns the memory cost of all duplicate IDs.
func (dt *duplicateTable) duplicateBytes() uint64 {
	each := uint64(duplicateCost)
	if !dt.cluster.has(command.HigherDuplicateCost) {
		each = oldDuplicateCost
	}
	return uint64(dt.ids.Len())*each + uint64(len(dt.windows)-1-len(dt.free))*duplicateWindowCost
}

// evictIDs forgets up to n IDs to get back within the budget. It prefers IDs that are due anyway. Otherwise it
// takes the oldest IDs of the address with the lowest evictionRank. If too many addresses have IDs, and below feature
// level 11, it takes those of the address that has gone longest without storing one.
func (dt *duplicateTable) evictIDs(n int) {
	if dt.due.Next() <= dt.cluster.wall.steady() {
		dt.forgetOld(dt.due.Items[0], n)
		return
	}
	if len(dt.byName) > dt.maxWindows || !dt.cluster.has(command.IDsFillMemory) {
		dt.evictFrom(dt.idle.Items[0], n)
		return
	}
	for ; n > 0 && len(dt.spare.Items) > 0 && dt.overBudget(); n-- {
		dt.evictFrom(dt.spare.Items[0], 1) // each eviction changes the ranks
	}
}

// evictFrom forgets up to n of a window's IDs before their time. It counts only those within the address's promise: its
// explicit limit, or else the default of the lower feature levels. A busy address loses the others as a matter of
// course.
func (dt *duplicateTable) evictFrom(w *duplicateWindow, n int) {
	from := w.from
	for ; n > 0 && w.count() > 0 && dt.overBudget(); n-- {
		promised := w.explicit || w.countIDs() <= promisedIDs || !dt.cluster.has(command.IDsFillMemory)
		if promised && dt.ids.At(w.first).body != conflictBody {
			dt.totals.counters.ForgottenIDs++
			dt.lastLoss = IDLoss{Address: w.name, At: dt.cluster.wall.now, Age: dt.cluster.wall.steady() - w.oldestAt}
		}
		dt.forgetFirst(w)
	}
	dt.deleteForgotten(w, from)
}

// IDLoss describes a duplicate ID that Counters.ForgottenIDs has counted.
type IDLoss struct {
	Address string
	// At is the wall-clock time of the loss, and Age how old the ID was then. Both are in ms.
	At, Age int64
}

// LastIDLoss returns the latest such loss that this node has applied since its start, or the zero value.
func (v *View) LastIDLoss() IDLoss { return v.duplicates.lastLoss }
