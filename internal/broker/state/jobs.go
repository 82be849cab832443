package state

import "slices"

// jobs starts and continues the work that may take several entries: deleting and purging addresses, returning
// the deliveries of ended links, and sweeping a backlog after a policy change.
type jobs struct {
	writer     *writer
	entry      *entry
	cluster    *clusterState
	policies   *policyTable
	access     *accessControl
	clients    *clientTable
	addresses  *addressTable
	links      *linkTable
	store      *messageStore
	backlog    *backlog
	duplicates *duplicateTable
	dispatcher *dispatcher
	senders    *senderTable

	sweeps []*sweep // by incarnation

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
		l.sub.returning--
		jb.addresses.requestDispatch(l.sub)
		jb.links.dropLink(l)
	}
	for len(jb.addresses.cleanups) > 0 && jb.entry.steps < limit {
		s := jb.addresses.cleanups[0]
		if !jb.clean(s, limit) {
			break
		}
		jb.addresses.endCleanup(s)
		if jb.cluster.coversAllStates() && jb.policies.evicts(s.address) {
			jb.addresses.requestDispatch(s) // eviction by size was waiting for the purge
		}
	}
	if len(jb.sweeps) > 0 {
		jb.runSweeps(limit)
		// Expire now, or the end of the entry would evict messages that a shorter TTL has just expired.
		jb.dispatcher.runExpiries(limit)
	}
}

// clean continues the purge or deletion of s, and reports whether it is finished.
func (jb *jobs) clean(s *subscription, limit int) bool {
	a := s.address
	for !s.unreachable() && len(s.purgedReturns) > 0 {
		di, ok := jb.nextPurged(s, &s.purgedReturns[0])
		if !ok {
			s.purgedReturns = slices.Delete(s.purgedReturns, 0, 1)
			continue
		}
		if jb.entry.steps >= limit {
			return false
		}
		s.purgedReturns[0].numbers.Pop()
		mi := jb.store.deliveries.At(di).message
		jb.store.dropDelivery(s, di)
		jb.backlog.unref(s, mi)
	}
	if s.ofTopic() && !s.deleting {
		return true // backlog.advanceCursors drops the rest of a topic's purge
	}
	done := jb.cleanRange(s, limit)
	jb.addresses.markPosition(s)
	if !done {
		return false
	}
	for i := range s.priorities {
		s.priorities[i].purgeFrom, s.priorities[i].purgeTo = 0, 0
	}
	switch {
	case a.deleting:
		jb.addresses.forgetAddress(a)
	case s.deleting:
		jb.addresses.forgetSubscription(s)
	}
	return true
}

// nextPurged returns the delivery of the first message in a purged heap; ok is false if the heap is empty.
// Dropping stale entries costs no steps, because a restarted node does not have them.
func (jb *jobs) nextPurged(s *subscription, heap *purgedHeap) (di uint32, ok bool) {
	for {
		seq, ok := heap.numbers.Top()
		if !ok {
			return 0, false
		}
		if di = jb.store.returnedDelivery(s, seq, heap.gen); di != 0 {
			return di, true
		}
		heap.numbers.Pop()
	}
}

// cleanRange drops the messages in the purge ranges of s, and reports whether none is left. A purge works from
// old to new. A deletion covers all numbers ever used, so it works from new to old, where the remaining
// messages are.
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
	r := run{address: a}
	defer jb.writer.endRun(&r)
	for {
		switch {
		case a.deleting && a.depth == 0, s.deleting && s.remaining == 0, pr.purgeFrom >= pr.purgeTo:
			return true
		case jb.entry.steps >= limit:
			return false
		}
		seq := pr.purgeFrom
		if s.unreachable() {
			seq = pr.purgeTo - 1
		}
		n := uint64(1)
		switch mi := jb.store.find(a, seq); {
		case mi == 0:
			n = jb.skipEmpty(s, pr, &r, seq)
		case s.ofTopic():
			jb.backlog.releaseForDeleted(s, pr, mi)
		default:
			jb.cleanMessage(s, &r, mi)
		}
		if s.unreachable() {
			pr.purgeTo -= n
		} else {
			pr.purgeFrom += n
		}
	}
}

// skipEmpty takes one step to skip unused numbers from seq on, in the job's direction, and returns how many it
// skipped. It skips up to chunkSize empty chunks at a time.
func (jb *jobs) skipEmpty(s *subscription, pr *priorityState, r *run, seq uint64) uint64 {
	jb.entry.steps++
	a := r.address
	n, chunkNo := uint64(1), seq>>chunkBits
	for range chunkSize {
		if chunkNo<<chunkBits >= pr.purgeTo || (chunkNo+1)<<chunkBits <= pr.purgeFrom || jb.store.hasChunk(a, chunkNo) {
			break
		}
		if jb.store.bodyRefs.inChunk(a, chunkNo) {
			jb.writer.endRun(r)
		}
		if s.unreachable() {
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

// cleanMessage drops a message that a purge or deletion has reached.
func (jb *jobs) cleanMessage(s *subscription, r *run, mi uint32) {
	a := s.address
	msg := jb.store.messages.At(mi)
	if a.topic {
		jb.backlog.dropDeliveries(a, mi)
	} else if di := jb.store.deliveryOf(s, mi); di != 0 {
		// A purge spares a message that a link holds, or that was returned after the purge.
		if d := jb.store.deliveries.At(di); !a.deleting && (d.flags&deliveryDelayed == 0 || d.gen == s.purgeGen) {
			jb.entry.steps++
			jb.writer.endRun(r)
			return
		}
		jb.store.dropDelivery(s, di)
	}
	if jb.store.bodyRefs.inChunk(a, msg.seq>>chunkBits) {
		// A body nearby is still referenced, so no range may be deleted here.
		jb.writer.endRun(r)
		jb.store.drop(a, mi)
		return
	}
	if msg.created() == 0 {
		r.extend(msg.seq)
	}
	jb.store.dropExtras(a, mi)
	jb.store.forgetMessage(a, mi)
}

// minRun is the number of consecutive messages from which a range deletion is worthwhile. Ranges slow down
// later reads.
const minRun = 16

// run is a series of messages that a job has dropped, and whose keys can be deleted as a range. No remaining
// message lies between them, and no body that a dead letter refers to.
type run struct {
	address  *address
	low      uint64 // lowest sequence number
	high     uint64 // highest sequence number + 1
	messages int
	first    [minRun]uint64 // sequence numbers of the first messages, in case the run stays short
}

func (r *run) extend(seq uint64) {
	if r.messages == 0 {
		r.low, r.high = seq, seq
	}
	r.low, r.high = min(r.low, seq), max(r.high, seq+1)
	if r.messages < minRun {
		r.first[r.messages] = seq
	}
	r.messages++
}
