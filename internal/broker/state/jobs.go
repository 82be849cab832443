package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// A purge or deletion hides its messages at once. A job then drops them, a limited number in each log entry. A step
// is the unit in which the work of a log entry is limited, roughly the cost of touching one message. Each limit
// parameter is the value of entry.steps at which to stop. mi and di are the slab indexes of a message and of a
// delivery, which is a message's state in one subscription. A chunk is a block of 64 consecutive sequence numbers
// of one address.

// jobs starts and continues the work that may take several entries: deleting and purging addresses, returning
// the deliveries of ended links, and sweeps, which apply a changed policy to the stored messages.
type jobs struct {
	writer        *writer
	entry         *entry
	cluster       *clusterState
	policies      *policyTable
	access        *accessControl
	clients       *clientTable
	addresses     *addressTable
	temporaries   *temporaryTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore
	deliveries    *deliveryTable
	pager         *pager
	history       *historian
	backlog       *backlog
	duplicates    *duplicateTable
	dispatcher    *dispatcher
	senders       *senderTable

	sweeps []*sweep // sorted by the ID of their address

	dirty dirtyJobs
}

// dirtyJobs lists what the current entry has changed in jobs, for flush to write.
type dirtyJobs struct {
	sweeps []*sweep
}

// runUntil continues returns, then deletions and purges, and then sweeps, until entry.steps reaches limit.
func (jb *jobs) runUntil(limit int) {
	for len(jb.links.returning) > 0 && jb.entry.steps < limit {
		l := jb.links.returning[0]
		jb.dispatcher.returnAll(l, limit)
		if l.held > 0 {
			break
		}
		jb.links.endFirstReturn()
		jb.subscriptions.requestDispatch(l.sub)
		jb.links.dropLink(l)
	}
	for len(jb.subscriptions.cleanups) > 0 && jb.entry.steps < limit {
		s := jb.subscriptions.cleanups[0]
		if !jb.clean(s, limit) {
			break
		}
		jb.subscriptions.endCleanup(s)
		if jb.cluster.has(command.EvictsDelayedNotHeld) && jb.policies.evicts(s.address) {
			jb.subscriptions.requestDispatch(s) // eviction by size waits while the byte count includes purged messages
		}
	}
	if len(jb.sweeps) > 0 {
		jb.runSweeps(limit)
		// Expire now. Otherwise the end of the entry would evict messages from a full queue that a shorter TTL
		// has just expired.
		jb.dispatcher.runExpiries(limit)
	}
}

// clean continues the purge or deletion of s, and reports whether it is finished.
func (jb *jobs) clean(s *subscription, limit int) bool {
	a := s.address
	// First drop the messages that had been returned before the purge. A deletion finds them in its range instead.
	for !s.unreachable() && len(s.purgedReturns) > 0 {
		di, ok := jb.backlog.nextPurged(s, &s.purgedReturns[0])
		if !ok {
			s.purgedReturns = slices.Delete(s.purgedReturns, 0, 1)
			continue
		}
		if jb.entry.steps >= limit {
			return false
		}
		mi := jb.deliveries.records.At(di).message
		s.purgedReturns[0].numbers.Remove(jb.store.messages.At(mi).seq)
		if s.ofTopic() {
			jb.entry.steps += jb.cluster.readSteps() + jb.store.weightSteps(mi)
		}
		jb.history.record(s, mi, forward.Purged, "")
		jb.backlog.dropDelivery(s, di)
		jb.backlog.unref(s, mi)
	}
	if s.ofTopic() && !s.deleting {
		return true // in a topic, backlog.advanceCursors drops the purged messages that are unread
	}
	done := jb.cleanRange(s, limit)
	jb.subscriptions.markPosition(s)
	if !done {
		return false
	}
	for i := range s.priorities {
		s.priorities[i].purgeFrom, s.priorities[i].purgeTo = 0, 0
	}
	switch {
	case a.deleting:
		for _, sub := range slices.Clone(a.subs) {
			jb.subscriptions.forget(sub)
		}
		jb.addresses.forgetAddress(a)
	case s.deleting:
		jb.subscriptions.forget(s)
	}
	return true
}

// cleanRange drops the messages in the purge ranges of s, and reports whether none is left. A purge works from
// old to new. A deletion's range covers all numbers ever used, most of which are long consumed. It therefore
// works from new to old, and stops when no message is left.
func (jb *jobs) cleanRange(s *subscription, limit int) bool {
	for at := range s.priorities {
		if !jb.cleanPriority(s, &s.priorities[at], limit) {
			return false
		}
	}
	return true
}

// cleanPriority does the work of cleanRange for one priority.
func (jb *jobs) cleanPriority(s *subscription, pr *priorityState, limit int) bool {
	a := s.address
	r := droppedRun{address: a}
	defer jb.writer.deleteRun(&r)
	for {
		switch {
		case a.deleting && a.depth == 0, s.deleting && s.remaining == 0, pr.purgeFrom >= pr.purgeTo:
			return true
		case jb.entry.steps >= limit:
			return false
		}
		seq := pr.purgeFrom
		if jb.newestFirst(s) {
			seq = pr.purgeTo - 1
		}
		n := uint64(1)
		switch mi := jb.pager.find(a, seq); {
		case mi == 0:
			n = jb.skipEmpty(s, pr, &r, seq)
		case s.ofTopic():
			jb.backlog.releaseForDeleted(s, pr, mi)
		default:
			jb.cleanMessage(s, &r, mi)
		}
		if jb.newestFirst(s) {
			pr.purgeTo -= n
			continue
		}
		pr.purgeFrom += n
		if s.deleting { // it refers to the messages from its cursor on
			pr.cursor = max(pr.cursor, pr.purgeFrom)
		}
	}
}

// newestFirst reports whether the job of s works from new to old. A deletion does, unless a history needs the old
// order. Subscriptions that are not durable end too often to walk through the backlog of all others.
func (jb *jobs) newestFirst(s *subscription) bool {
	shortLived := s.ofTopic() && !s.options.Durable
	return s.unreachable() && (!jb.history.keeps(s.address) || shortLived)
}

// skipEmpty takes one step to skip unused numbers from seq on, in the job's direction, and returns how many it
// skipped. It skips up to chunkSize empty chunks at a time. It ends the run at a chunk whose bodies are still
// referenced, so that no range deletion covers them.
func (jb *jobs) skipEmpty(s *subscription, pr *priorityState, r *droppedRun, seq uint64) uint64 {
	jb.entry.steps++
	a := r.address
	n, chunkNo := uint64(1), seq>>chunkBits
	for range chunkSize {
		if chunkNo<<chunkBits >= pr.purgeTo || (chunkNo+1)<<chunkBits <= pr.purgeFrom || jb.store.hasChunk(a, chunkNo) {
			break
		}
		if jb.store.bodyRefs.inChunk(a, chunkNo) {
			jb.writer.deleteRun(r)
		}
		if jb.newestFirst(s) {
			n = seq + 1 - max(chunkNo<<chunkBits, pr.purgeFrom)
			if chunkNo<<chunkBits <= pr.purgeFrom {
				break
			}
			chunkNo--
		} else {
			n = min((chunkNo+1)<<chunkBits, pr.purgeTo) - seq
			chunkNo++
		}
	}
	return n
}

// cleanMessage drops a message that a purge or deletion has reached. If possible, it adds the message to r
// instead of deleting its keys singly.
func (jb *jobs) cleanMessage(s *subscription, r *droppedRun, mi uint32) {
	a := s.address
	msg := jb.store.messages.At(mi)
	reason := jb.cleanupReason(a)
	if a.topic {
		jb.backlog.dropDeliveries(a, mi)
	} else if di := jb.deliveries.of(s, mi); di != 0 {
		// A purge spares a message that has a delivery, unless it was delayed at the time of the purge. Either
		// a link holds it, or it was returned after the purge.
		if d := jb.deliveries.records.At(di); !a.deleting && (!d.phase.isSetAside() || d.gen == s.purgeGen) {
			jb.entry.steps++
			jb.writer.deleteRun(r)
			return
		}
		jb.history.record(s, mi, reason, "")
		jb.backlog.dropDelivery(s, di)
	} else {
		jb.history.record(s, mi, reason, "")
	}
	if jb.store.bodyRefs.inChunk(a, msg.seq>>chunkBits) {
		// A dead letter or copy still refers to a body in this chunk, so no range may be deleted here.
		jb.writer.deleteRun(r)
		jb.store.drop(a, mi)
		return
	}
	// A message that this entry created has no keys yet.
	if msg.created() == 0 {
		r.extend(msg.seq)
	}
	jb.store.dropExtras(a, mi)
	jb.store.forgetMessage(a, mi)
}

// minRun is the smallest number of consecutive messages for which a range deletion is worthwhile. Range
// deletions slow down later reads.
const minRun = 16

// droppedRun is a series of messages that a job has dropped, and whose keys can be deleted as a range. No
// remaining message lies between them, and no body that a dead letter refers to.
type droppedRun struct {
	address  *address
	low      uint64 // lowest sequence number
	high     uint64 // highest sequence number + 1
	messages int
	first    [minRun]uint64 // sequence numbers of the first messages, in case the run stays short
}

func (r *droppedRun) extend(seq uint64) {
	if r.messages == 0 {
		r.low, r.high = seq, seq
	}
	r.low, r.high = min(r.low, seq), max(r.high, seq+1)
	if r.messages < minRun {
		r.first[r.messages] = seq
	}
	r.messages++
}
