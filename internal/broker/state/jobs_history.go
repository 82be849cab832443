package state

import "github.com/oncemq/oncemq/internal/message/forward"

// This file drops the records of histories. history_limits.go decides which. mi is the slab index of a record.

// trimHistories drops up to budget records that must go. It may also drop two for each that the entry has written, so
// that no load can outrun it.
func (jb *jobs) trimHistories(budget int) {
	budget += 2 * jb.history.reviewChanged()
	jb.history.planCuts()
	for range budget {
		h, shed := jb.history.nextToShrink()
		if h == nil {
			return
		}
		mi := jb.pager.find(h.address, jb.history.nextToDrop(h))
		jb.history.countDropped(jb.store.messages.At(mi).size&sizeMask, shed)
		jb.history.noteLoss(h, mi)
		jb.backlog.removeWaiting(h.address.queue, mi)
		jb.reviewHistory(h)
	}
}

// reviewHistory must be called when h has lost records or has new rules. It deletes h if that is empty or turned off.
func (jb *jobs) reviewHistory(h *history) {
	if h.address.depth == 0 || jb.policies.rulesOf(h.address).history == 0 {
		jb.deleteHistory(h)
	} else {
		jb.history.review(h)
	}
}

// deleteHistory makes all records of h unreachable at once. A job then drops them.
func (jb *jobs) deleteHistory(h *history) {
	h.address.startDeletion()
	jb.addresses.unlistHistory(h)
	jb.history.review(h)
	jb.cleanUpDeleted(h.address)
}

// cleanupReason returns why a job drops the messages of a. The purge of a topic deletes its schedule.
func (jb *jobs) cleanupReason(a *address) forward.Reason {
	if !a.deleting || (a.isSchedule && jb.addresses.byName[a.name] != nil) {
		return forward.Purged
	}
	return forward.Deleted
}
