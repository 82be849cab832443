package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// A topic's message is stored once, whatever the number of subscriptions [4.9], and counts for how many of them it is
// still there: for those whose cursor hasn't come to it, and for those that have a delivery of it. The count is in
// message.delivery; it isn't stored, since it follows from the rest.

// topicAddress is what an address knows as a topic.
type topicAddress struct {
	subs   []*subscription // by id, dying ones too
	living int             // how many aren't dying
	// noLocal are those of subs that don't want what their own container sends, by id, dying ones too.
	noLocal   []*subscription
	published bool // stands in backlog.published
	marks     int  // deliveries that say that a message isn't for their subscription
	// publishedBytes grows with every message, so that publishing need not visit the subscriptions. See bytes.
	publishedBytes uint64
}

// topicPart is what a subscription of a topic has beside a queue's.
type topicPart struct {
	slot uint32 // in addressTable.subscriptions, 0 of a queue's
	is   command.Subscription
	key  subscriptionKey
	// filter is its selector, nil: none. What doesn't fit goes when the cursor comes to it, and that doesn't wait for a
	// consumer.
	filter *filter
	// holder is the connection that keeps it alive without consumers, or nil.
	holder *conn
	refs   int // links, those that have ended and hold something too
	// ending: its identity is free for another, and it goes with its last link.
	ending bool
	// lasting: its holder keeps it until the connection ends. Otherwise the first consumer ends the hold.
	lasting bool
	// dying: a job takes it out of what is pending. left says for how many messages, markers included.
	dying      bool
	left       uint64
	deliveries uint64 // markers too
	// goneBytes is the part of its topic's publishedBytes that it does not have. Both may wrap around.
	goneBytes uint64
}

// bytes returns the size of a subscription's messages in all states, purged ones included until they are dropped.
func (s *subscription) bytes() uint64 {
	if s.slot == 0 {
		return s.address.bytes
	}
	return s.address.publishedBytes - s.goneBytes
}

// subscriptionKey is a named subscription's identity.
type subscriptionKey struct {
	principal, container, name string
	durable                    bool
}

// deliveryKey names a delivery by its subscription's slot and its message's index.
type deliveryKey struct{ subscription, message uint32 }

// fullName is how people are told of a subscription: the queue's name, or the topic's and its own.
func (s *subscription) fullName() string {
	if s.is.Name == "" {
		return s.address.name
	}
	return s.address.name + "::" + s.is.Name
}

// publish makes a message pending for all subscriptions: one step. It says whether it is for any.
func (bl *backlog) publish(a *address, mi uint32, in *arrival) bool {
	left := a.living
	bl.store.messages.at(mi).delivery = uint32(a.living)
	a.publishedBytes += uint64(bl.store.messages.at(mi).size & sizeMask)
	if !a.published {
		a.published = true
		bl.published = append(bl.published, a)
	}
	if in.only != nil {
		for _, s := range a.subs {
			if s != in.only && !s.dying {
				bl.skip(s, mi)
			}
		}
	}
	if in.from == nil {
		return true
	}
	for _, s := range slices.Clone(a.noLocal) {
		if s.ignores(in.from) {
			left--
			bl.skip(s, mi)
		}
	}
	return left > 0
}

// ignores says that a subscription without local messages isn't for what from sends.
func (s *subscription) ignores(from *clientKey) bool {
	return !s.dying && s.key.principal == from.principal && s.key.container == from.container
}

// wants says whether a message from there would stay at a, as publish will.
func (a *address) wants(from *clientKey) bool {
	left := a.living
	for _, s := range a.noLocal {
		if s.ignores(from) {
			left--
		}
	}
	return !a.topic || left > 0
}

// touchPublished touches the subscriptions that can do something with what their topics got.
func (bl *backlog) touchPublished() {
	for _, a := range bl.published {
		a.published = false
		bounded := bl.policies.displaces(a)
		for _, s := range a.subs {
			if bounded || s.filter != nil || len(s.ready) > 0 {
				bl.addresses.touch(s)
			}
		}
	}
	bl.published = emptied(bl.published)
}

// skip makes a message, which was just published, one that isn't for s. Behind the cursor a delivery that nobody has
// marks it.
func (bl *backlog) skip(s *subscription, mi uint32) {
	seq := bl.store.messages.at(mi).seq
	bl.entry.steps++
	bl.addresses.markPosition(s)
	if ln := s.lane(seq); ln.cursor == seq {
		ln.cursor++
	} else {
		bl.mark(s, mi)
		ln.taken++
	}
	bl.finish(s, mi)
}

// mark makes the delivery that says that a message behind its cursor isn't for s.
func (bl *backlog) mark(s *subscription, mi uint32) {
	di := bl.store.newDelivery(s, mi)
	bl.store.deliveries.at(di).flags |= deliverySkipped
	bl.store.markDelivery(di)
	s.address.marks++
}

// passed forgets a mark that s's cursor passes over; mi is 0 where no message is any more.
func (bl *backlog) passed(s *subscription, mi uint32) {
	if s.slot == 0 || mi == 0 {
		return
	}
	if di := bl.store.deliveryOf(s, mi); di != 0 && bl.store.deliveries.at(di).flags&deliverySkipped != 0 {
		bl.store.dropDelivery(s, di)
	}
}

// finish takes a message out of s for good: a queue's goes, a topic's when nobody else has it pending.
func (bl *backlog) finish(s *subscription, mi uint32) {
	a := s.address
	if s.slot == 0 {
		bl.store.drop(a, mi)
		return
	}
	p := bl.store.messages.at(mi)
	s.goneBytes += uint64(p.size & sizeMask)
	if p.delivery--; p.delivery > 0 && !mutant.On(mutant.OneForAll) {
		bl.pass(s, mi)
		return
	}
	for at := 0; a.marks > 0 && at < len(a.subs); at++ {
		other := a.subs[at]
		if di := bl.store.deliveryOf(other, mi); di != 0 { // a mark
			bl.store.dropDelivery(other, di)
			if other.dying {
				other.left--
				bl.addresses.markPosition(other)
			}
		}
	}
	bl.store.drop(a, mi)
}

// discarding says that the cursor is still to pass over what a purge has taken.
func (s *subscription) discarding() bool {
	return s.slot != 0 && slices.ContainsFunc(s.lanes, func(ln lane) bool { return ln.cursor < ln.to })
}

// sifts says that the cursor moves without a consumer.
func (s *subscription) sifts() bool { return s.filter != nil && s.fresh() > 0 || s.discarding() }

// sift moves the cursors of a subscription over what was purged, and with a selector to the end: what fits waits from
// then on among what came back. It takes about budget steps at most.
func (bl *backlog) sift(s *subscription, budget int) (used int) {
	for at := range s.lanes {
		ln := &s.lanes[at]
		for ln.cursor < s.address.lanes[at] && (s.filter != nil || ln.cursor < ln.to) {
			if used >= budget {
				return used
			}
			used += bl.siftOne(s, ln)
		}
		if ln.cursor >= ln.to {
			ln.to = 0
		}
	}
	return used
}

// siftOne moves a cursor by one.
func (bl *backlog) siftOne(s *subscription, ln *lane) (used int) {
	seq := ln.cursor
	ln.cursor++
	bl.addresses.markPosition(s)
	bl.entry.headBuf = bl.entry.headBuf[:0]
	mi := bl.store.find(s.address, seq)
	switch {
	case mi == 0 || bl.store.deliveryOf(s, mi) != 0:
		bl.passed(s, mi)
		ln.taken--
	case seq >= ln.to && bl.store.matches(s.filter.selector, mi, 0):
		di := bl.store.newDelivery(s, mi)
		bl.store.deliveries.at(di).gen = s.purgeGen
		bl.store.markDelivery(di)
		bl.putReturned(s, seq)
	default:
		bl.finish(s, mi)
	}
	return 1 + len(bl.entry.headBuf)/headPerStep
}

// cleanFor takes a message out of a subscription that dies, where it is pending there.
func (bl *backlog) cleanFor(s *subscription, ln *lane, mi uint32) {
	bl.entry.steps++
	seq := bl.store.messages.at(mi).seq
	switch di := bl.store.deliveryOf(s, mi); {
	case di != 0:
		mark := bl.store.deliveries.at(di).flags&deliverySkipped != 0
		bl.store.dropDelivery(s, di)
		s.left--
		if !mark {
			bl.finish(s, mi)
		}
	case seq >= ln.cursor:
		s.left--
		bl.finish(s, mi)
	}
}

// dropDeliveries forgets what subscriptions of a deleted topic know of a message.
func (bl *backlog) dropDeliveries(a *address, mi uint32) {
	for _, s := range a.subs {
		if di := bl.store.deliveryOf(s, mi); di != 0 {
			bl.store.dropDelivery(s, di)
		}
		bl.entry.steps++
	}
	bl.store.messages.at(mi).delivery = 0
}

// countPending counts again for how many subscriptions each message of a topic is there.
func (m *loader) countPending(a *address) {
	type event struct {
		seq uint64
		by  int
		s   *subscription
	}
	for at, next := range a.lanes {
		var events []event
		for _, s := range a.subs {
			ln, to := &s.lanes[at], next
			if s.dying {
				to = ln.to
			}
			if ln.cursor < to {
				events = append(events, event{ln.cursor, 1, s}, event{to, -1, s})
			}
		}
		slices.SortFunc(events, func(a, b event) int { return cmp.Compare(a.seq, b.seq) })
		count, bytes := 0, uint64(0)
		for i, e := range events {
			// A subscription has the bytes between its two events.
			if count += e.by; e.by > 0 {
				e.s.goneBytes += bytes
			} else {
				e.s.goneBytes -= bytes
			}
			if count > 0 && i+1 < len(events) {
				bytes += m.pendingBetween(a, e.seq, events[i+1].seq, uint32(count))
			}
		}
	}
}

// countDelivery puts right what countPending will count for a message that has a delivery.
func (m *loader) countDelivery(s *subscription, d *delivery) {
	if s.slot == 0 || s.address.dying {
		return
	}
	p := m.store.messages.at(d.message)
	ln := s.lane(p.seq)
	covered := p.seq >= ln.cursor && (!s.dying || p.seq < ln.to)
	switch mark := d.flags&deliverySkipped != 0; {
	case mark && covered:
		p.delivery--
		s.goneBytes += uint64(p.size & sizeMask)
	case !mark && !covered:
		p.delivery++
		s.goneBytes -= uint64(p.size & sizeMask)
	}
}

// pendingBetween counts messages of a lane as pending for so many subscriptions, and returns their size.
func (m *loader) pendingBetween(a *address, from, to uint64, count uint32) (bytes uint64) {
	for seq := from; seq < to; {
		no := seq >> chunkBits
		end := (no + 1) << chunkBits
		if summary := m.store.pager.of(a, no); summary != nil && seq == no<<chunkBits && end <= to {
			summary.pending += count
			bytes += summary.bytes
			seq = end
			continue
		}
		if !m.store.hasChunk(a, no) {
			seq = end
			continue
		}
		if mi := m.store.find(a, seq); mi != 0 {
			m.store.messages.at(mi).delivery += count
			bytes += uint64(m.store.messages.at(mi).size & sizeMask)
		}
		seq++
	}
	return bytes
}
