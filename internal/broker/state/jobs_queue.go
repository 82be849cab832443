package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// changeQueueDelete makes the queue unreachable at once; a job takes its messages away
// [4.2].
func (jb *jobs) changeQueueDelete(c *command.QueueDelete, p *plan) {
	a := p.address
	removed := a.info().Depth
	jb.deleteAddress(a)
	e := jb.entry.emitReply(p.conn, command.EffectQueue)
	e.Request, e.Incarnation, e.Number = c.Request, a.inc, removed
}

// deleteAddress deletes an address on request, and tells all connections.
func (jb *jobs) deleteAddress(a *address) {
	jb.removeAddress(a, func(*conn, uint32) bool { return true })
	jb.clients.notifyDeleted(a)
	jb.duplicates.clearDuplicates(a.name) // who makes it anew begins anew
}

// removeAddress deletes a queue with its links, of which those hear of it that told says. No transaction or link can
// reach it any more.
func (jb *jobs) removeAddress(a *address, told func(c *conn, link uint32) bool) {
	s := a.queue
	if a.owned() { // its name never comes again
		jb.duplicates.clearDuplicates(a.name)
	}
	a.dying = true
	jb.access.accounts.forgetQueues(a)
	jb.addresses.setPaused(a, false)
	jb.endSweep(a)
	jb.addresses.unlist(a)
	jb.senders.dropTemporary(a, told)
	a.living = 0
	jb.addresses.cancelWork(a)
	jb.addresses.dropGroups(s)
	for _, sub := range a.subs {
		jb.addresses.dropGroups(sub)
		jb.addresses.pauseSubscription(sub, false)
		jb.addresses.unname(sub)
		jb.addresses.unhold(sub)
		sub.links, sub.ready, sub.returning, sub.inFlight = nil, nil, 0, 0
		sub.returned, sub.picky, sub.doomed, sub.count, sub.delayed = nil, nil, nil, 0, 0
	}
	all := a.all
	a.all = nil // at once: each out of its midst costs too much where they are many
	for _, l := range all {
		if l.conn != nil && !l.ended && told(l.conn, l.number) {
			jb.entry.emitDeleted(l.conn, l.number, a)
		}
		jb.links.unlinkConn(l)
		if of := l.session; of != nil && of.links[l.name] == l {
			delete(of.links, l.name)
		}
		jb.links.cancelReturn(l)
		l.first, l.last, l.held = 0, 0, 0
		jb.links.dropLink(l)
		jb.entry.steps++
	}
	s.links, s.ready, s.filtered, s.returning, s.inFlight = nil, nil, nil, 0, 0
	s.returned, s.picky, s.doomed, s.count, s.delayed = nil, nil, nil, 0, 0
	for i, next := range a.lanes {
		s.lanes[i] = lane{cursor: s.lanes[i].cursor, from: firstOf(next), to: next}
	}
	jb.addresses.markPlace(a)
	if a.depth == 0 && len(a.subs) == 0 { // no reason to wait behind the jobs of others
		jb.addresses.forgetAddress(a)
		return
	}
	jb.addresses.work(s)
}

// changeQueuePurge takes all waiting messages out of reach at once; a job drops them
// [4.2]. What comes, or comes back, later isn't touched.
func (jb *jobs) changeQueuePurge(c *command.QueuePurge, p *plan) {
	a := p.address
	removed := uint64(0)
	if !a.topic {
		removed = jb.purge(a.queue)
	}
	for _, s := range a.subs {
		if !s.dying {
			removed += jb.purge(s)
		}
	}
	e := jb.entry.emitReply(p.conn, command.EffectQueue)
	e.Request, e.Incarnation, e.Number = c.Request, a.inc, removed
}

// purge takes all that waits in s out of reach, and says how many.
func (jb *jobs) purge(s *subscription) uint64 {
	a := s.address
	removed := s.waiting() + s.delayed
	if s.delayed > 0 {
		jb.startSweep(a) // before level 3 they stayed until they were due
	}
	s.delayed, s.idle = 0, idleHeap{}
	for _, p := range s.picky {
		jb.store.dropExclusions(jb.store.deliveryOf(s, jb.store.find(a, p.seq)))
		s.returned.push(p.seq)
		s.count++
	}
	s.picky = nil
	if s.count > 0 {
		s.doomed = append(s.doomed, doomedHeap{s.purgeGen, s.returned})
	}
	s.returned, s.count = nil, 0
	for _, l := range s.filtered {
		l.filter.matched = nil
	}
	s.purgeGen++
	jb.backlog.clearShelves(s)
	for i, next := range a.lanes {
		ln := &s.lanes[i]
		if s.slot != 0 { // other subscriptions have the messages too: the cursor itself passes over them
			ln.to = next
			continue
		}
		if ln.from >= ln.to {
			ln.from = ln.cursor
		}
		ln.cursor, ln.to, ln.taken = next, next, 0
	}
	jb.addresses.markPosition(s)
	if s.slot != 0 {
		jb.addresses.touch(s)
	}
	if s.purging() || len(s.doomed) > 0 {
		jb.addresses.work(s)
	}
	return removed
}

// endMaker is for a link that is detached, or whose name another one takes: if it has made a temporary node, that goes
// with it, or stays as long as it is in use.
func (jb *jobs) endMaker(c *conn, number uint32) {
	for _, a := range slices.Clone(c.temporary) {
		switch t := a.temporary; {
		case t.maker != number:
		case t.until == command.UntilClosed:
			jb.removeAddress(a, func(other *conn, of uint32) bool { return other != c || of != number })
		default:
			t.maker = 0
			jb.addresses.markAddress(a)
			jb.addresses.lapse(a)
		}
	}
}

// endLapsed deletes the addresses whose time is over. Whoever is attached to one hears of it.
func (jb *jobs) endLapsed() {
	if len(jb.addresses.lapsing) == 0 {
		return
	}
	for _, a := range jb.addresses.lapsing {
		if a.lapsing = false; jb.addresses.lapsed(a) {
			jb.removeAddress(a, func(*conn, uint32) bool { return true })
		}
	}
	jb.addresses.clearLapsing()
}

// endTemporaries deletes the temporary nodes of a connection that ends. It comes before the end of the links: what they
// hold goes with them, and nothing waits for a session to resume. Those that the client has named may wait for it.
func (jb *jobs) endTemporaries(c *conn, cause endCause) {
	for _, a := range slices.Clone(c.temporary) {
		if !jb.addresses.awaitOwner(a, cause) {
			jb.removeAddress(a, func(other *conn, _ uint32) bool { return other != c })
		}
	}
}

// endAbandoned deletes the temporary addresses whose owner has not come back, until the entry has taken limit steps.
func (jb *jobs) endAbandoned(limit int) {
	for due := &jb.addresses.absences.due; due.next() <= jb.cluster.running && jb.entry.steps < limit; {
		jb.entry.steps++
		jb.removeAddress(due.heap[0].addresses[0], func(*conn, uint32) bool { return true })
	}
}
