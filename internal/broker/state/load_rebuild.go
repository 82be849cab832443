package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Indexes, reference counts and lists of pending work are not stored. This file rebuilds them after loading, so
// that the machine behaves exactly like one that never restarted. mi and di are the slab indexes of a message and
// of a delivery, which is a message's state in one subscription.

// complete rebuilds the state that is not stored. It runs after all records have been loaded.
func (m *loader) complete() {
	for _, s := range m.sessions.retain.Items {
		m.sessions.recount(s) // now with its outcomes and streams
	}
	m.sessions.unlistRetired()
	m.addresses.attachSchedules()
	m.branches.reroute(m.routes.allEnds(), func() {}) // they were loaded before the routes
	for _, w := range m.duplicates.windows[1:] {
		m.duplicates.reindex(w)
	}
	for _, l := range m.links.bySlot {
		if l == nil {
			continue
		}
		m.sortDeliveries(l)
		if l.ready() && !l.parked() {
			insertLink(&l.sub.ready, l)
		}
		if l.returnRule != 0 {
			m.links.startReturn(l)
		}
	}
	for _, a := range m.addresses.bySlot {
		if a == nil {
			continue
		}
		a.routed = !a.deleting && !a.isSchedule && m.routes.sources[a.name] != nil
		// This also fills the address's cache of rules, which jobs.changeRules relies on.
		m.addresses.throttleIfFull(a)
		m.rebuildSubscription(a.queue)
		if a.owned() {
			m.temporaries.list(a)
		}
		if a.history != nil {
			m.history.review(a.history)
		}
		if a.topic {
			m.countPending(a)
		}
	}
	m.correctPending()
	for _, s := range m.subscriptions.bySlot {
		if s != nil {
			m.rebuildSubscription(s)
		}
	}
	m.members.updateCapacity()
	m.subscriptions.toDispatch = slices.DeleteFunc(m.subscriptions.toDispatch, m.dispatcher.finished)
	m.clearDirty()
}

// rebuildSubscription rebuilds a subscription's indexes, and queues its dispatch and any unfinished job.
func (m *loader) rebuildSubscription(s *subscription) {
	m.rebuildGroupIndex(s)
	m.rebuildTurns(s)
	if !m.cluster.has(command.IndexedSelectors) {
		m.rebuildMatches(s)
	}
	m.subscriptions.requestDispatch(s)
	if s.ofTopic() && s.address.deleting {
		return // the topic's deletion job covers it
	}
	if s.needsCleanup() {
		m.subscriptions.startCleanup(s)
	}
}

// sortDeliveries restores the order in which a link's deliveries were dispatched.
func (m *loader) sortDeliveries(l *link) {
	list := make([]uint32, 0, l.held)
	for di := l.first; di != 0; di = m.deliveries.records.At(di).next {
		list = append(list, di)
	}
	slices.SortFunc(list, func(a, b uint32) int {
		return cmp.Compare(m.deliveries.records.At(a).order, m.deliveries.records.At(b).order)
	})
	l.first = 0
	l.last = 0
	l.held = 0
	for _, di := range list {
		m.deliveries.chain(l, di)
	}
}

// clearDirty discards the pending writes that loading has caused, since all of that is already on disk.
func (m *loader) clearDirty() {
	for _, s := range m.sessions.dirty.sessions {
		s.marked = false
	}
	for _, s := range m.sessions.dirty.progress {
		s.progress.marked = false
	}
	m.writer.deletions = deletions{}
	m.policies.dirty = dirtyPolicies{}
	m.access.dirty = dirtyAccess{}
	m.clients.dirty = dirtyClients{}
	m.branches.dirty = dirtyBranches{}
	m.addresses.dirty = dirtyAddresses{}
	m.temporaries.takeChanges()
	m.subscriptions.dirty = dirtySubscriptions{}
	m.links.dirty = dirtyLinks{}
	m.store.dirty = dirtyStore{}
	m.deliveries.dirty = dirtyDeliveries{}
	m.backlog.dirty = dirtyBacklog{}
	m.duplicates.dirty = dirtyDuplicates{}
	m.dispatcher.dirty = dirtyDispatcher{}
	m.senders.dirty = dirtySenders{}
	m.jobs.dirty = dirtyJobs{}
	m.sessions.dirty = dirtySessions{}
	m.members.dirty = dirtyMembers{}
}

// rebuildGroupIndex sorts messages into the heaps of their message groups: all returned messages, and the
// unread ones that the subscription had already scanned.
func (m *loader) rebuildGroupIndex(s *subscription) {
	gs := s.groups
	if gs == nil {
		return
	}
	for seq := range s.returned.All() {
		m.backlog.indexMessage(s, seq, m.store.groupOf(s.address, seq))
	}
	for at := range s.priorities {
		for seq := s.priorities[at].cursor; seq < gs.scan[at]; seq = s.address.nextStored(seq+1, gs.scan[at]) {
			if !m.backlog.isUnread(s, seq) {
				continue
			}
			code := m.store.groupOf(s.address, seq)
			if code != 0 && m.policies.serial(s.address) {
				// Otherwise the entry that next locks the group would read all its messages again.
				m.backlog.pushToGroup(s, m.backlog.ensureGroup(s, code), seq)
			} else {
				m.backlog.indexMessage(s, seq, code)
			}
		}
	}
}

// rebuildTurns sorts the messages that s had already looked ahead at.
func (m *loader) rebuildTurns(s *subscription) {
	if s.turns() == nil {
		return
	}
	for at := range s.turns().priorities {
		for seq := s.nextToSort(at, 0); seq < s.turns().priorities[at].end; seq = s.nextToSort(at, seq+1) {
			if m.backlog.waits(s, seq) {
				m.backlog.addToTurns(s, seq, m.store.groupOf(s.address, seq))
			}
		}
	}
	if s.turns().unfinished {
		m.backlog.resumeLookAhead(s)
	}
}

// rebuildMatches rebuilds filter.matched for the links of s that have a selector.
func (m *loader) rebuildMatches(s *subscription) {
	for _, l := range s.filtered {
		add := func(seq uint64) {
			m.trimBefore(s.address, seq)
			if seq < l.filter.scan[s.address.priorityIndex(seq)] && m.backlog.eligible(s, l, m.pager.find(s.address, seq)) {
				l.filter.matched.Push(seq)
			}
		}
		for seq := range s.returned.All() {
			add(seq)
		}
		for i := range s.restricted {
			add(s.restricted[i].seq)
		}
	}
}

// countPending recomputes the reference counts of a topic's messages, and the byte counts of its subscriptions.
// Each subscription refers to the messages from its cursor to the end. The start and the end of that range are
// two events, and one pass over all events in order visits each message once.
func (m *loader) countPending(a *address) {
	type event struct {
		seq uint64
		by  int
		s   *subscription
	}
	for at, next := range a.nextSeq {
		var events []event
		for _, s := range a.subs {
			pr, to := &s.priorities[at], next
			if s.deleting {
				to = pr.purgeTo
			}
			if pr.cursor < to {
				events = append(events, event{pr.cursor, 1, s}, event{to, -1, s})
			}
		}
		slices.SortFunc(events, func(a, b event) int { return cmp.Compare(a.seq, b.seq) })
		count, bytes := 0, uint64(0)
		for i, e := range events {
			// bytes is a running total, so this lowers releasedBytes by the size of the messages between the
			// subscription's two events. A subscription's size is its topic's publishedBytes, now 0, minus
			// releasedBytes.
			count += e.by
			if e.by > 0 {
				e.s.releasedBytes += bytes
			} else {
				e.s.releasedBytes -= bytes
			}
			if count > 0 && i+1 < len(events) {
				bytes += m.pendingBetween(a, e.seq, events[i+1].seq, uint32(count))
			}
		}
	}
}

// correction lists the messages of one chunk about which countPending is wrong. It assumes that a subscription has
// exactly the messages from its cursor on. A skip marker in that range removes a reference, and a real delivery outside
// it adds one.
type correction struct {
	s              *subscription
	added, removed places
}

// countDelivery notes the correction that a delivery in the chunk c needs, if any.
func (m *loader) countDelivery(s *subscription, c uint32, seq uint64, skipMarker bool) {
	if s.isQueue() || s.address.deleting {
		return
	}
	pr := s.priority(seq)
	if covered := seq >= pr.cursor && (!s.deleting || seq < pr.purgeTo); covered != skipMarker {
		return
	}
	list := m.corrections.Ensure(uint64(c))
	if len(*list) == 0 || (*list)[len(*list)-1].s != s {
		*list = append(*list, correction{s: s})
	}
	last := &(*list)[len(*list)-1]
	last.added.set(seq, !skipMarker)
	last.removed.set(seq, skipMarker)
}

// correctPending applies the corrections. They need the messages' sizes, so it goes chunk by chunk, and reads each
// message once however many subscriptions have it.
func (m *loader) correctPending() {
	for c, list := range m.corrections.All() {
		ch := m.store.chunks.At(uint32(c))
		for _, x := range *list {
			for seq := range ch.each(x.added) {
				msg := m.store.messages.At(m.pager.find(x.s.address, seq))
				*msg.refCount()++
				x.s.releasedBytes -= uint64(msg.size & sizeMask)
			}
			for seq := range ch.each(x.removed) {
				msg := m.store.messages.At(m.pager.find(x.s.address, seq))
				*msg.refCount()--
				x.s.releasedBytes += uint64(msg.size & sizeMask)
			}
		}
		m.pager.trim()
	}
}

// pendingBetween adds count to the reference counts of the messages in [from, to), and returns their total
// size. A paged-out chunk of messages that lies wholly in the range is updated without reading it.
func (m *loader) pendingBetween(a *address, from, to uint64, count uint32) (bytes uint64) {
	for at := a.nextStored(from, to); at < to; at = a.nextStored((at>>chunkBits+1)<<chunkBits, to) {
		ch := m.store.chunks.At(m.store.chunk(a, at>>chunkBits))
		if ch.frame == 0 && from <= ch.seq(0) && ch.seq(chunkSize-1) < to {
			for seq := range ch.each(ch.paged) {
				m.store.topicChunks.At(ch.topic).pending.Set(placeOf(seq), count)
			}
			bytes += ch.pagedBytes
			continue
		}
		m.trimBefore(a, ch.seq(0))
		for seq := range ch.each(ch.present) {
			if from <= seq && seq < to {
				msg := m.store.messages.At(m.pager.find(a, seq))
				*msg.refCount() += count
				bytes += uint64(msg.size & sizeMask)
			}
		}
	}
	return bytes
}
