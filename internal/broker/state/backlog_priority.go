package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// An address keeps a separate sequence of messages for each priority (AMQP 1.0 section 3.2.1; JMS uses 0 to 9,
// with 4 as the default). A sequence number consists of a 4-bit priority code and a 60-bit counter. The default
// priority has code 0, so an address that never sees priorities has the plain numbers 1, 2, 3 and so on.
// Delivery is strictly by priority.
const (
	counterBits     = 60
	counterMask     = 1<<counterBits - 1
	defaultPriority = 4
	maxPriority     = 9
)

// priorityCode returns the upper four bits of a priority's sequence numbers: 0 to 4 for the priorities 4 down
// to 0, and 11 to 15 for 9 down to 5.
func priorityCode(priority uint8) uint64 {
	return uint64(defaultPriority-int(min(priority, maxPriority))) & 15
}

// priorityOf returns the priority of a sequence number.
func priorityOf(seq uint64) uint8 { return uint8(defaultPriority-seq>>counterBits) & 15 }

// firstOf returns the first sequence number of the same priority as seq.
func firstOf(seq uint64) uint64 { return seq>>counterBits<<counterBits | 1 }

// order returns a sort key for a sequence number. The message that is delivered first has the lowest key.
func order(seq uint64) uint64 { return seq + (maxPriority-defaultPriority)<<counterBits }

// byOrder compares sequence numbers by delivery order.
func byOrder(a, b uint64) int { return cmp.Compare(order(a), order(b)) }

// comparePriorities compares sequence numbers by priority alone, highest first.
func comparePriorities(a, b uint64) int {
	return cmp.Compare(order(a)>>counterBits, order(b)>>counterBits)
}

// priorityState is a subscription's position in the messages of one priority.
type priorityState struct {
	cursor uint64 // first number that the subscription has not passed yet
	taken  uint64 // how many numbers from the cursor onwards have no unread message
	// purgeFrom and purgeTo are the range that a purge has yet to visit. It drops the messages there that have
	// no delivery.
	purgeFrom, purgeTo uint64
}

// priorityIndex returns the index in a.nextSeq of the priority of seq.
func (a *address) priorityIndex(seq uint64) int {
	for i, next := range a.nextSeq {
		if next>>counterBits == seq>>counterBits {
			return i
		}
	}
	panic("state: a message of a lane that isn't there")
}

// priority returns the position of s in the priority of seq.
func (s *subscription) priority(seq uint64) *priorityState {
	return &s.priorities[s.address.priorityIndex(seq)]
}

// ensurePriority returns the index of a priority in a.nextSeq, and adds the priority if it is new.
func (bl *backlog) ensurePriority(a *address, priority uint8) int {
	if priority == defaultPriority && len(a.nextSeq) == 1 || mutant.On(mutant.PriorityIgnored) {
		return 0
	}
	first := firstOf(priorityCode(priority) << counterBits)
	at, found := slices.BinarySearchFunc(a.nextSeq, first, comparePriorities)
	if !found {
		a.nextSeq = slices.Insert(a.nextSeq, at, first)
		bl.addPriority(a.queue, at, first)
		for _, s := range a.subs {
			bl.addPriority(s, at, first)
			bl.addresses.markPosition(s)
		}
	}
	return at
}

// addPriority gives a subscription and its selectors a position in a new priority.
func (bl *backlog) addPriority(s *subscription, at int, first uint64) {
	s.priorities = slices.Insert(s.priorities, at, priorityState{cursor: first})
	bl.entry.steps++
	if s.groups != nil {
		s.groups.scan = slices.Insert(s.groups.scan, at, first)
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
	return s.address.nextSeq[i] - s.priorities[i].cursor - s.priorities[i].taken
}

// purging reports whether a queue has a purged range that its job has yet to visit.
func (s *subscription) purging() bool {
	return s.slot == 0 && slices.ContainsFunc(s.priorities,
		func(pr priorityState) bool { return pr.purgeFrom < pr.purgeTo })
}
