package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// priorityState is a subscription's position in the messages of one priority. An address numbers the messages of
// each priority separately (see package seqnum), so a subscription has a cursor for each.
type priorityState struct {
	cursor uint64 // first sequence number that the subscription has not passed yet
	// number of gaps from the cursor onwards, left by messages that were delivered, delayed or removed out of
	// order
	taken uint64
	// purgeFrom and purgeTo are the range of sequence numbers that a purge has yet to visit; purgeTo is
	// exclusive. A purge hides messages at once, and a job then drops those in this range that have no
	// delivery.
	purgeFrom, purgeTo uint64
	// purgedGaps is how many of taken lie before purgeTo. Only a topic's subscription that is not being deleted has any,
	// and it has no purgeFrom, so the two share one stored field.
	purgedGaps uint64
}

// priorityIndex returns the index in a.nextSeq of the priority of seq. The address must already use that
// priority.
func (a *address) priorityIndex(seq uint64) int {
	for i, next := range a.nextSeq {
		if next>>seqnum.CounterBits == seq>>seqnum.CounterBits {
			return i
		}
	}
	panic("state: a sequence number has a priority that its address does not use")
}

// priority returns the position of s in the priority of seq.
func (s *subscription) priority(seq uint64) *priorityState {
	return &s.priorities[s.address.priorityIndex(seq)]
}

// ensurePriority returns the index of a priority in a.nextSeq, and adds the priority if it is new.
func (bl *backlog) ensurePriority(a *address, priority uint8) int {
	if priority == seqnum.DefaultPriority && len(a.nextSeq) == 1 {
		return 0
	}
	first := seqnum.First(priority)
	at, found := slices.BinarySearchFunc(a.nextSeq, first, seqnum.ComparePriority)
	if !found {
		a.nextSeq = slices.Insert(a.nextSeq, at, first)
		bl.addPriority(a.queue, at, first)
		for _, s := range a.subs {
			bl.addPriority(s, at, first)
			bl.subscriptions.markPosition(s)
		}
	}
	return at
}

// useSeq records that a message has taken the next sequence number of the priority with index at.
func (bl *backlog) useSeq(a *address, at int) {
	a.nextSeq[at]++
	bl.addresses.markAddressPosition(a)
}

// addPriority inserts a new priority at the index at of a subscription's cursors, its group scan and the
// selector scans of its links. All of them start at the sequence number first.
func (bl *backlog) addPriority(s *subscription, at int, first uint64) {
	if s.parked() {
		first |= seqnum.CounterMask
	}
	s.priorities = slices.Insert(s.priorities, at, priorityState{cursor: first})
	bl.entry.steps++
	if s.groups != nil {
		s.groups.scan = slices.Insert(s.groups.scan, at, first)
	}
	if t := s.turns(); t != nil {
		t.priorities = slices.Insert(t.priorities, at, sortedAhead{})
	}
	for _, l := range s.filtered {
		l.filter.scan = slices.Insert(l.filter.scan, at, first)
		bl.links.markCredit(l)
	}
}

// unread counts the waiting messages from the cursors onwards.
func (s *subscription) unread() (n uint64) {
	for i := range s.priorities {
		n += s.unreadIn(i)
	}
	return n
}

// unreadIn is like unread, for the priority with index i.
func (s *subscription) unreadIn(i int) uint64 {
	if s.priorities[i].parked() {
		return 0
	}
	return s.address.nextSeq[i] - s.priorities[i].cursor - s.priorities[i].taken
}

// purging reports whether a queue has a purged range that its job has yet to visit.
func (s *subscription) purging() bool {
	return s.isQueue() && slices.ContainsFunc(s.priorities,
		func(pr priorityState) bool { return pr.purgeFrom < pr.purgeTo })
}
