package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// This file starts deletions and purges. Both take effect for clients at once, and a job (jobs.go) then drops the
// messages over the following log entries. The mark methods queue an object to be written to disk at the end of the
// log entry.

// changeQueueDelete makes an address unreachable at once. A job then removes its messages.
func (jb *jobs) changeQueueDelete(c *command.QueueDelete, p *plan) {
	a := p.address
	removed := a.info().Depth
	jb.deleteAddress(a)
	e := jb.entry.emitReply(p.conn, command.EffectQueue)
	e.Request = c.Request
	e.Incarnation = a.inc
	e.Detail = command.Removed(removed)
}

// deleteAddress deletes an address on request. Unlike removeAddress, it also tells ordinary senders and clears
// the duplicate IDs.
func (jb *jobs) deleteAddress(a *address) {
	jb.removeAddress(a, func(*conn, uint32) bool { return true })
	jb.clients.notifyDeleted(a)
	jb.duplicates.clearDuplicates(a.name) // a new address with this name starts without IDs
}

// removeAddress deletes an address and ends its links, after which no link or transaction can reach it. It
// sends the end of a link to its connection only if notify returns true. The duplicate IDs survive unless the
// address is temporary, because an auto-delete address may be created again.
func (jb *jobs) removeAddress(a *address, notify func(c *conn, link uint32) bool) {
	s := a.queue
	if a.owned() { // a temporary address's name will not be used again
		jb.duplicates.clearDuplicates(a.name)
	}
	a.startDeletion()
	jb.addresses.noteDeletion(a)
	jb.history.noteVacancy(a)
	jb.removeSchedule(a)
	jb.access.accounts.forgetQueues(a)
	jb.subscriptions.pauseAddress(a, false)
	jb.endSweep(a)
	jb.store.dropIndexes(a)
	jb.addresses.unlist(a)
	jb.senders.dropTemporary(a, notify)
	jb.subscriptions.cancelCleanups(a)
	jb.subscriptions.dropGroups(s)
	jb.subscriptions.dropDisposal(s)
	for _, sub := range a.subs {
		jb.subscriptions.dropGroups(sub)
		jb.subscriptions.dropDisposal(sub)
		jb.subscriptions.dropExpiry(sub)
		jb.subscriptions.pauseSubscription(sub, false)
		jb.subscriptions.unlist(sub)
		jb.subscriptions.unpin(sub)
		sub.forgetLinks()
		sub.inFlight = 0
		jb.subscriptions.forgetWaiting(sub)
	}
	for _, l := range a.takeLinks() {
		if l.conn != nil && !l.ended && notify(l.conn, l.number) {
			jb.entry.emitDeleted(l.conn, l.number, a)
		}
		jb.links.unlinkConn(l)
		if sess := l.session; sess != nil && sess.links[l.name] == l {
			delete(sess.links, l.name)
		}
		jb.links.cancelReturn(l)
		jb.deliveries.abandon(l)
		jb.links.dropLink(l)
		jb.entry.steps++
	}
	s.forgetLinks()
	s.filtered = nil
	s.inFlight = 0
	jb.subscriptions.forgetWaiting(s)
	jb.cleanUpDeleted(a)
}

// cleanUpDeleted starts the job that drops the messages of a deleted address.
func (jb *jobs) cleanUpDeleted(a *address) {
	s := a.queue
	for i, next := range a.nextSeq {
		// Make the job visit every sequence number used so far.
		s.priorities[i] = priorityState{cursor: s.priorities[i].cursor, purgeFrom: seqnum.FirstOf(next), purgeTo: next}
	}
	jb.addresses.markAddressPosition(a)
	if a.depth == 0 && len(a.subs) == 0 { // nothing to clean up, so don't queue a job
		jb.addresses.forgetAddress(a)
		return
	}
	jb.subscriptions.startCleanup(s)
}

// removeSchedule deletes a topic's schedule, if it has one.
func (jb *jobs) removeSchedule(topic *address) {
	if topic.schedule != nil {
		jb.removeAddress(topic.schedule, nil) // it has no links
	}
}

// changeQueuePurge makes all waiting and delayed messages unreachable at once. A job then drops them. Messages
// that links hold, or that arrive later, are not affected.
func (jb *jobs) changeQueuePurge(c *command.QueuePurge, p *plan) {
	a := p.address
	if a == nil { // a history without records
		jb.entry.emitReply(p.conn, command.EffectQueue).Request = c.Request
		return
	}
	removed := a.scheduled().Messages
	jb.removeSchedule(a)
	if a.history != nil {
		removed = a.depth
		jb.deleteHistory(a.history)
	} else if !a.topic {
		removed = jb.purge(a.queue)
	}
	for _, s := range a.subs {
		if !s.deleting {
			removed += jb.purge(s)
		}
	}
	e := jb.entry.emitReply(p.conn, command.EffectQueue)
	e.Request = c.Request
	e.Incarnation = a.inc
	e.Detail = command.Removed(removed)
}

// purge makes the waiting and delayed messages of s unreachable, and returns their number.
func (jb *jobs) purge(s *subscription) uint64 {
	a := s.address
	removed := s.waiting() + s.notDue()
	jb.addresses.noteRelief(a)
	if s.notDue() > 0 {
		jb.startSweep(a) // the sweep job drops the delayed messages; below feature level 3 they stay until they are due
	}
	s.delayed = seqnum.Set{}
	// Messages that exclude links are purged together with the other returned messages.
	for _, p := range s.restricted {
		jb.deliveries.dropExclusions(jb.deliveries.of(s, jb.pager.find(a, p.seq)))
		s.returned.Add(p.seq)
	}
	s.restricted = nil
	if s.returned.Len() > 0 {
		s.purgedReturns = append(s.purgedReturns, purgedSet{s.purgeGen, s.returned})
	}
	s.returned, s.staleReturns = seqnum.Set{}, nil
	jb.subscriptions.forgetRetries(s)
	for _, l := range s.filtered {
		l.filter.matched = nil
	}
	// A delivery without a link counts as purged if it has an older generation.
	s.purgeGen++
	jb.backlog.clearGroupIndex(s)
	for i, next := range a.nextSeq {
		pr := &s.priorities[i]
		if s.ofTopic() { // other subscriptions share these messages, so the cursor must visit and release each one
			pr.purgeTo = next
			if jb.cluster.has(command.PurgedGapsCountOnce) {
				pr.purgedGaps = pr.taken
			}
			continue
		}
		if pr.purgeFrom >= pr.purgeTo {
			pr.purgeFrom = pr.cursor
		}
		pr.cursor = next
		pr.purgeTo = next
		pr.taken = 0
	}
	jb.subscriptions.markPosition(s)
	if s.ofTopic() {
		jb.subscriptions.requestDispatch(s)
	}
	if s.needsCleanup() {
		jb.subscriptions.startCleanup(s)
	}
	return removed
}

// endCreatorLink is called when link number of c is detached or replaced. If the link created a temporary
// address, that address is deleted, either now or once its lifetime policy allows. Deleting it also removes the
// link, so the caller must check whether the link is gone.
func (jb *jobs) endCreatorLink(c *conn, number uint32) {
	for _, a := range slices.Clone(c.created[number]) {
		if a.temporary.lifetime == command.UntilClosed {
			jb.removeAddress(a, func(other *conn, link uint32) bool { return other != c || link != number })
			continue
		}
		a.forgetCreatorLink()
		jb.addresses.markAddress(a)
		jb.addresses.considerDeletion(a)
	}
}

// deleteUnused deletes the temporary and wildcard addresses that are no longer needed, and notifies their
// links.
func (jb *jobs) deleteUnused() {
	if len(jb.addresses.candidates) == 0 {
		return
	}
	for _, a := range jb.addresses.candidates {
		if jb.addresses.reviewCandidate(a) {
			jb.removeAddress(a, func(*conn, uint32) bool { return true })
		}
	}
	jb.addresses.clearCandidates()
	jb.subscriptions.cancelDeletedDispatch()
}

// endTemporaries deletes the temporary addresses of a connection that ends. Those that the client named may
// instead wait for it to reconnect. It must run before the connection's links end, so that their deliveries are
// deleted with the address and not reserved for a resume.
func (jb *jobs) endTemporaries(c *conn, cause endCause) {
	for _, a := range slices.Clone(c.temporary) {
		if !jb.temporaries.awaitOwner(a, cause) {
			jb.removeAddress(a, func(other *conn, _ uint32) bool { return other != c })
		}
	}
}

// endAbandoned deletes the temporary addresses whose owner has not reconnected in time. It stops when the
// entry's work count, entry.steps, reaches limit.
func (jb *jobs) endAbandoned(limit int) {
	for due := &jb.temporaries.absent.due; due.Next() <= jb.cluster.uptime && jb.entry.steps < limit; {
		jb.entry.steps++
		jb.removeAddress(due.Items[0].addresses[0], func(*conn, uint32) bool { return true })
	}
}

// runDisposals deletes the queues and subscriptions whose disposal is due, until entry.steps reaches limit.
func (jb *jobs) runDisposals(limit int) {
	for due := &jb.subscriptions.disposals; due.Next() <= jb.cluster.uptime && jb.entry.steps < limit; {
		jb.entry.steps++
		switch x := due.Items[0]; {
		case x.sub.isQueue():
			jb.removeAddress(x.sub.address, func(*conn, uint32) bool { return true })
		case x.byPolicy:
			jb.subscriptions.expire(x.sub)
		default:
			jb.subscriptions.end(x.sub)
		}
	}
}
