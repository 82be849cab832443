package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// This file loads messages, deliveries and message groups. A delivery is the state of one message in one
// subscription, and mi and di are the slab indexes of a message and a delivery. k and v read a record's key and
// value, which docs/format/state.md specifies.

// addressOf reads an address's ID from a key and returns that address, or nil.
func (m *loader) addressOf(k *varint.Reader) *address {
	inc := command.Incarnation(k.BigEndian64())
	if m.address == nil || m.address.inc != inc {
		m.address = m.addresses.byInc[inc]
	}
	return m.address
}

// message loads a message's record, its overlay of annotations, or the reference to its body.
func (m *loader) message(kind byte, k, v *varint.Reader) error {
	a := m.addressOf(k)
	if a == nil {
		return missing("the queue")
	}
	seq := k.BigEndian64()
	m.trimBefore(a, seq)
	if kind == keys.Message {
		r := readMessageRecord(v)
		mi := m.store.putMessage(a, seq, r.size)
		m.store.messages.At(mi).arrival = r.arrival.or(m.cluster.second())
		m.store.restore(mi, &r, v.Rest())
		if r.body.inc != 0 {
			m.store.setBodyRef(mi, r.body)
		}
		m.store.noteDelayed(m.store.messages.At(mi), r.due != 0)
		m.store.addToIndexes(a, mi)
		if r.payer != "" {
			m.access.accounts.charge(m.access.accounts.of(r.payer), a, mi, r.size&sizeMask)
		}
		m.store.weigh(mi)
		return nil
	}
	mi := m.pager.find(a, seq)
	if mi == 0 {
		return missing("the message")
	}
	if kind == keys.Overlay {
		m.store.restoreOverlay(mi, v.Rest())
	} else {
		m.store.setBodyRef(mi, readBodyLocation(v))
	}
	m.store.weigh(mi)
	return nil
}

// trimBefore pages messages out whenever loading moves on to another chunk of sequence numbers, so that a large
// backlog is never in memory at once. It invalidates the slab indexes of messages that no link holds.
func (m *loader) trimBefore(a *address, seq uint64) {
	if at := (chunkKey{a.slot, seq >> chunkBits}); at != m.chunk {
		m.chunk = at
		m.pager.trim()
	}
}

// delivery loads a delivery. If its message is paged out and no link holds it, it starts out paged out too.
func (m *loader) delivery(k, v *varint.Reader) error {
	a := m.addressOf(k)
	if a == nil {
		return missing("the queue")
	}
	s := a.queue
	if id := k.BigEndian64(); id != 0 {
		if s = m.subscriptions.byID[id]; s == nil {
			return missing("the subscription")
		}
	}
	seq := k.BigEndian64()
	if !m.store.exists(a, seq) {
		return missing("the message")
	}
	m.trimBefore(a, seq)
	r := readDeliveryRecord(s, v)
	mi := m.store.resident(a, seq)
	if r.linkID != 0 {
		mi = m.pager.find(a, seq)
	}
	c := m.store.chunk(a, seq>>chunkBits)
	s.deliveries++
	m.store.noteDelivery(s, m.store.chunks.At(c), seq, true)
	m.countDelivery(s, c, seq, r.phase == phaseSkipped)
	if r.phase == phaseOut && r.isFailing() {
		s.ensureRetries().failing.Add(seq)
	}
	switch {
	case r.linkID != 0:
		return m.restoreHeld(s, m.deliveries.restore(s, mi, &r), m.links.byID[r.linkID])
	case mi != 0:
		m.deliveries.restore(s, mi, &r)
	case s.isQueue():
		m.deliveries.usage.paged += deliveryCost
	default:
		m.deliveries.notePaged(c, m.store.shareOf(m.store.chunks.At(c), s.slot), seq, r.overlay, r.backoff)
	}
	m.deliveries.list(s, seq, &r.delivery, r.excluded)
	switch {
	case s.unreachable():
	case r.gen != s.purgeGen && r.phase.isWaiting():
		s.restorePurged(seq, r.gen)
	case r.gen == s.purgeGen && r.phase == phaseBackingOff && r.attempt >= loopingAttempts:
		r.excused = true // nothing else leads to a back-off
		m.addresses.noteLoop(s, seq, &r.delivery)
	}
	if r.flags&deliveryGrouped != 0 && !s.unreachable() {
		return m.countHeld(s, m.store.groupOf(a, seq), &r.delivery)
	}
	return nil
}

// restoreHeld gives a loaded delivery to its link.
func (m *loader) restoreHeld(s *subscription, di uint32, l *link) error {
	if l == nil {
		return missing("the link")
	}
	d := m.deliveries.records.At(di)
	m.deliveries.chain(l, di)
	m.deliveries.pin(di)
	s.inFlight++
	s.heldBytes += uint64(m.store.messages.At(d.message).size & sizeMask)
	if d.flags&deliveryGrouped != 0 {
		return m.countHeld(s, m.store.groupCode(d.message), d)
	}
	return nil
}

// restorePurged adds a loaded message that was returned in an earlier purge generation to s.purgedReturns.
func (s *subscription) restorePurged(seq uint64, gen uint32) {
	at, found := slices.BinarySearchFunc(s.purgedReturns, gen, func(x purgedSet, gen uint32) int {
		return cmp.Compare(x.gen-s.purgeGen, gen-s.purgeGen) // oldest first, even if the generation has wrapped around
	})
	if !found {
		s.purgedReturns = slices.Insert(s.purgedReturns, at, purgedSet{gen: gen})
	}
	s.purgedReturns[at].numbers.Add(seq)
}

// positionTail loads the optional parts of a subscription's position. That of the groups has at least two numbers, and
// the share of the retries has one. The turns come last, and only with both.
func (m *loader) positionTail(s *subscription, v *varint.Reader) {
	if v.Len() == 0 {
		return
	}
	number := v.Uint()
	if v.Len() > 0 {
		gs := newGroups()
		s.groups, gs.lastAssignment = gs, number
		for _, next := range s.address.nextSeq {
			gs.scan = append(gs.scan, v.Uint()|next&^seqnum.CounterMask)
		}
		if v.Len() == 0 {
			return
		}
		number = v.Uint()
	}
	if number != 0 {
		s.ensureRetries().share = decodeRetryShare(number)
	}
	if v.Len() == 0 || s.groups == nil {
		return
	}
	t := &turns{last: uint32(v.Uint())}
	s.groups.turns = t
	readBools(v, &t.roundNext, &t.unfinished)
	for _, next := range s.address.nextSeq {
		t.priorities = append(t.priorities, sortedAhead{end: v.Uint() | next&^seqnum.CounterMask})
	}
}

// readerOf reads the ID of a topic's subscription or of a queue from a key, and returns that, or nil.
func (m *loader) readerOf(k *varint.Reader) *subscription {
	id := k.BigEndian64()
	s := m.subscriptions.byID[id]
	if a := m.addresses.byInc[command.Incarnation(id)]; s == nil && a != nil {
		return a.queue
	}
	return s
}

// groupRecord loads the owner of a message group.
func (m *loader) groupRecord(k, v *varint.Reader) error {
	s := m.readerOf(k)
	if s == nil || s.groups == nil {
		return missing("the subscription")
	}
	g := &group{id: k.BigEndian32(), stored: true, owner: v.Uint(), assignment: v.Uint()}
	g.closed = v.Byte()&1 != 0
	if v.Len() > 0 {
		s.groups.passed[g.id] = readSpans(v)
		m.totals.indexBytes += passedCost
	}
	s.groups.byID[g.id] = g
	if g.owner == 0 { // it is stored only for its spans
		return nil
	}
	s.groups.byAge.Update(g, false)
	m.totals.groupsKnown++
	if g.owner == lockedGroup {
		s.groups.locked++
	} else if l := m.links.byID[g.owner]; l != nil {
		l.groupsOwned++
	}
	return nil
}

// countHeld counts a delivery in the group with that code. A group without a record is a locked one.
func (m *loader) countHeld(s *subscription, code uint32, d *delivery) error {
	if s.groups == nil || (s.groups.byID[code>>1] == nil && !m.cluster.has(command.SerialGroups)) {
		return missing("the group")
	}
	g := m.backlog.ensureGroup(s, code)
	g.held++
	if g.owner == 0 {
		m.backlog.makeLocked(s, g)
	} else if g.owner != lockedGroup && d.phase.isSetAside() {
		s.groups.addBackoff(g)
	}
	return nil
}
