package state

import "slices"

// jobs starts and continues the work that may take several entries: deleting and purging addresses, giving back the
// deliveries of ended links, and sweeping a backlog after a policy change.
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

// runUntil goes on with returns, then deletions and purges, then sweeps, until the entry has taken limit steps.
func (jb *jobs) runUntil(limit int) {
	for len(jb.links.ending) > 0 && jb.entry.steps < limit {
		l := jb.links.ending[0]
		jb.dispatcher.giveAll(l, limit)
		if l.held > 0 {
			break
		}
		jb.links.endFirstReturn()
		l.sub.returning--
		jb.addresses.touch(l.sub)
		jb.links.dropLink(l)
	}
	for len(jb.addresses.working) > 0 && jb.entry.steps < limit {
		s := jb.addresses.working[0]
		if !jb.clean(s, limit) {
			break
		}
		jb.addresses.endWork(s)
		if jb.cluster.coversAllStates() && jb.policies.displaces(s.address) {
			jb.addresses.touch(s) // eviction by bytes has waited for the purge
		}
	}
	if len(jb.sweeps) > 0 {
		jb.runSweeps(limit)
		jb.dispatcher.runExpiries(limit) // or the end of the entry would evict what a shorter TTL has just expired
	}
}

// clean goes on with a purge or a deletion and reports whether it is done.
func (jb *jobs) clean(s *subscription, limit int) bool {
	a := s.address
	for !s.over() && len(s.doomed) > 0 {
		di, ok := jb.doomed(s, &s.doomed[0])
		if !ok {
			s.doomed = slices.Delete(s.doomed, 0, 1)
			continue
		}
		if jb.entry.steps >= limit {
			return false
		}
		s.doomed[0].numbers.pop()
		mi := jb.store.deliveries.at(di).message
		jb.store.dropDelivery(s, di)
		jb.backlog.finish(s, mi)
	}
	if s.slot != 0 && !s.dying {
		return true // the rest is its cursor's
	}
	done := jb.cleanRange(s, limit)
	jb.addresses.markPosition(s)
	if !done {
		return false
	}
	for i := range s.lanes {
		s.lanes[i].from, s.lanes[i].to = 0, 0
	}
	switch {
	case a.dying:
		jb.addresses.forgetAddress(a)
	case s.dying:
		jb.addresses.forgetSubscription(s)
	}
	return true
}

// doomed is the delivery of the first message of what a purge found given back; false: none is left. Old entries, which
// links with selectors had taken, go: they aren't steps, since a restart doesn't have them.
func (jb *jobs) doomed(s *subscription, heap *doomedHeap) (di uint32, ok bool) {
	for {
		seq, ok := heap.numbers.top()
		if !ok {
			return 0, false
		}
		if di = jb.store.givenBack(s, seq, heap.gen); di != 0 {
			return di, true
		}
		heap.numbers.pop()
	}
}

// cleanRange goes on with the ranges of numbers that are purged, from their old ends, or those of a deleted queue, from
// their new ends: there the messages are, behind however many are gone. It reports whether nothing is left.
func (jb *jobs) cleanRange(s *subscription, limit int) bool {
	for at := range s.lanes {
		if !jb.cleanLane(s, &s.lanes[at], limit) {
			return false
		}
	}
	return true
}

// cleanLane is cleanRange for one lane.
func (jb *jobs) cleanLane(s *subscription, ln *lane, limit int) bool {
	a := s.address
	r := run{address: a}
	defer jb.writer.endRun(&r)
	for {
		switch {
		case a.dying && a.depth == 0, s.dying && s.left == 0, ln.from >= ln.to:
			return true
		case jb.entry.steps >= limit:
			return false
		}
		seq := ln.from
		if s.over() {
			seq = ln.to - 1
		}
		n := uint64(1)
		switch mi := jb.store.find(a, seq); {
		case mi == 0:
			n = jb.passEmpty(s, ln, &r, seq)
		case s.slot != 0:
			jb.backlog.cleanFor(s, ln, mi)
		default:
			jb.cleanMessage(s, &r, mi)
		}
		if s.over() {
			ln.to -= n
		} else {
			ln.from += n
		}
	}
}

// passEmpty is how many numbers from seq on, in the direction of the job, have no message and are passed over as one
// step: an empty chunk costs one look, and so do its neighbours.
func (jb *jobs) passEmpty(s *subscription, ln *lane, r *run, seq uint64) uint64 {
	jb.entry.steps++
	a := r.address
	n, no := uint64(1), seq>>chunkBits
	for range chunkSize {
		if no<<chunkBits >= ln.to || (no+1)<<chunkBits <= ln.from || jb.store.hasChunk(a, no) {
			break
		}
		if jb.store.holds.inChunk(a, no) {
			jb.writer.endRun(r)
		}
		if s.over() {
			n = seq + 1 - max(no<<chunkBits, ln.from)
			if no<<chunkBits <= ln.from {
				break
			}
			no--
		} else {
			n = min((no+1)<<chunkBits, ln.to) - seq
			no++
		}
	}
	return n
}

// cleanMessage drops a message whose number the job has come to.
func (jb *jobs) cleanMessage(s *subscription, r *run, mi uint32) {
	a := s.address
	p := jb.store.messages.at(mi)
	if a.topic {
		jb.backlog.dropDeliveries(a, mi)
	} else if di := jb.store.deliveryOf(s, mi); di != 0 {
		// somebody has it, or it came back since
		if d := jb.store.deliveries.at(di); !a.dying && (d.flags&deliveryDelayed == 0 || d.gen == s.purgeGen) {
			jb.entry.steps++
			jb.writer.endRun(r)
			return
		}
		jb.store.dropDelivery(s, di)
	}
	if jb.store.holds.inChunk(a, p.seq>>chunkBits) { // among its neighbours' bodies is one that has to stay
		jb.writer.endRun(r)
		jb.store.drop(a, mi)
		return
	}
	if p.fresh() == 0 {
		r.extend(p.seq)
	}
	jb.store.dropExtras(a, mi)
	jb.store.forgetMessage(a, mi)
}

// leastRun is how many messages in a row a range has to delete to be worth it: looking for ranges costs those who read
// later.
const leastRun = 16

// run is a row of messages that a job has dropped one behind the other, whose keys can go as ranges: between them is no
// other message, and no body that belongs to a dead letter elsewhere.
type run struct {
	address  *address
	low      uint64 // number of the first
	high     uint64 // behind the last
	messages int
	first    [leastRun]uint64 // numbers
}

func (r *run) extend(seq uint64) {
	if r.messages == 0 {
		r.low, r.high = seq, seq
	}
	r.low, r.high = min(r.low, seq), max(r.high, seq+1)
	if r.messages < leastRun {
		r.first[r.messages] = seq
	}
	r.messages++
}
