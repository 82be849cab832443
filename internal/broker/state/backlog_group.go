package state

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Messages with a group-id (AMQP 1.0 3.2.4, JMSXGroupID) go to one consumer a group: to the one that got the first of
// them, as long as that lives. A group moves only when nobody holds any of it unsettled, so its messages are handled in
// their order (C11).
//
// What is stored of it is who has which group, and how far the subscription has looked. In memory what waits there lies
// on shelves, so that nobody looks twice at what is another's: on that of its group, or among what is loose. They
// follow from the rest.

// group is what a subscription knows of a group: who has it, and what waits for that one.
type group struct {
	id     uint32 // half of its groupCode
	stored bool   // has a key on disk
	marked bool   // stands in dirty.groups
	// closed: the last message that was handed out says that the group ends with it.
	closed bool
	link   uint64 // id of who has it, 0: nobody. One that has ended has it no more when nothing of it is held
	since  uint64 // number of its assignment, in the subscription
	held   uint32 // deliveries in links' hands
	// waiting is what was found waiting for the one who has it; first is the number by which the group stands in the
	// heap in.
	waiting shelf
	first   uint64
	in      *timers[*group]
	places  [2]int
}

// groups is what a subscription has from the first message of a group on.
type groups struct {
	of   map[uint32]*group
	last uint64 // number of the last assignment
	// scan is for each lane how far it has looked: what waits below, and what was given back, lies on a shelf.
	scan  []uint64
	loose shelf          // what is of no group, or of one that nobody has when it came there
	free  timers[*group] // groups with something on their shelf that nobody has any more
	known timers[*group] // those with a key, the one assigned longest ago first
}

// maxGroups is how many groups a subscription remembers. Of more, the one that was assigned longest ago and of which
// nobody holds anything is forgotten, and finds its consumer anew.
const maxGroups = 100_000

// shelf has numbers of messages that wait, and old entries besides.
type shelf struct {
	numbers seqHeap
	most    int // from where on the old entries are thrown out
}

// groupCodeOf names a message's group by 31 bits of a hash, and says in the lowest one whether the message
// ends it; 0: it
// has none. Groups whose hashes meet go to the same consumer.
func groupCodeOf(head *msgcodec.Head) uint32 {
	id := head.GroupID()
	if len(id) == 0 || mutant.On(mutant.GroupIgnored) {
		return 0
	}
	code := max(uint32(xxhash.Sum64(id))&^1, 2)
	if head.GroupSequence() == 1<<32-1 { // -1, as ActiveMQ has it
		code |= 1
	}
	return code
}

// moment orders groups by what waits first (0), and by their assignment (1).
func (g *group) moment(which int) int64 {
	switch {
	case which == 1:
		return int64(g.since)
	case g.first == 0:
		return 0
	}
	return int64(order(g.first) ^ 1<<63) // no number is 0 within its lane
}

func (g *group) before(other *group) bool { return g.id < other.id }
func (g *group) place(which int) *int     { return &g.places[which] }

// grouping says that more than one link may read s: for one alone groups mean nothing. An unshared subscription has
// groups once a link that shares it has got a grouped message.
func (s *subscription) grouping() bool { return s.slot == 0 || s.is.Shared || s.groups != nil }

func newGroups() *groups {
	return &groups{of: make(map[uint32]*group), known: timers[*group]{which: 1}}
}

// beginGroups makes s know of groups. What was given back until now is of none, but for what was given back last.
func (bl *backlog) beginGroups(s *subscription) *groups {
	gs := newGroups()
	gs.loose.numbers = append(gs.loose.numbers, s.returned...)
	for i := range s.lanes {
		gs.scan = append(gs.scan, s.lanes[i].cursor)
	}
	s.groups = gs
	bl.addresses.markPosition(s)
	return gs
}

// mayHave says that l may get what is next of g.
func (bl *backlog) mayHave(l *link, g *group) bool {
	return g == nil || g.link == l.id || g.held == 0 && !bl.links.lives(g.link)
}

// isFor says that a message that waits isn't of another's group. A message that its consumer has refused for itself has
// left its group: any other gets it.
func (bl *backlog) isFor(s *subscription, l *link, mi uint32) bool {
	if s.groups == nil {
		return true
	}
	code := bl.store.groupCode(mi)
	return code == 0 || bl.mayHave(l, s.groups.of[code>>1])
}

// join notes that l got a message of a group, and so has the group.
func (bl *backlog) join(s *subscription, l *link, di, code uint32) {
	gs := s.groups
	if gs == nil {
		gs = bl.beginGroups(s)
	}
	g := gs.of[code>>1]
	if g == nil {
		g = &group{id: code >> 1}
		gs.of[g.id] = g
	}
	g.held++
	if g.link != l.id {
		bl.assign(s, g, l)
	}
	bl.store.deliveries.at(di).flags |= deliveryGrouped
	if closes := code&1 != 0; closes != g.closed {
		g.closed = closes
		bl.markGroup(s, g)
	}
}

// assign gives a group to a link.
func (bl *backlog) assign(s *subscription, g *group, l *link) {
	gs := s.groups
	if g.link == 0 {
		bl.totals.groupsKnown++
	} else if old := bl.links.byID[g.link]; old != nil {
		old.groupsOwned--
	}
	l.groupsOwned++
	bl.addresses.markPosition(s)
	gs.last++
	g.link, g.since = l.id, gs.last
	gs.known.update(g, false)
	bl.markGroup(s, g)
	bl.lineUp(s, g)
	for range 4 {
		if len(gs.known.heap) <= bl.maxGroups {
			return
		}
		if oldest := gs.known.heap[0]; oldest.held == 0 {
			bl.forgetGroup(s, oldest)
		} else {
			gs.last++
			oldest.since = gs.last
			gs.known.update(oldest, false)
			bl.markGroup(s, oldest)
		}
	}
}

// part notes that a message of a group is in nobody's hands any more. With the last one a group that has ended, or
// whose link has, is free.
func (bl *backlog) part(s *subscription, di uint32) {
	d := bl.store.deliveries.at(di)
	if d.flags&deliveryGrouped == 0 {
		return
	}
	d.flags &^= deliveryGrouped
	if s.groups == nil { // the subscription is over
		return
	}
	g := s.groups.of[bl.store.groupCode(d.message)>>1]
	g.held--
	switch {
	case g.held > 0:
	case g.closed:
		bl.forgetGroup(s, g)
	case !bl.links.lives(g.link):
		bl.lineUp(s, g)
		bl.lookAgain(s)
	}
}

// forgetGroup makes a group, of which nobody holds anything, one that never had a consumer.
func (bl *backlog) forgetGroup(s *subscription, g *group) {
	gs := s.groups
	if l := bl.links.byID[g.link]; l != nil {
		l.groupsOwned--
	}
	bl.totals.groupsKnown--
	g.link, g.closed = 0, false
	gs.known.update(g, true)
	if g.stored {
		g.stored = false
		bl.writer.deleteGroupKey(s, g.id)
	}
	bl.lineUp(s, g)
	bl.lookAgain(s)
}

// leaveGroups makes the groups of a link that ends free, but for those of which it still holds something.
func (bl *backlog) leaveGroups(l *link) {
	s := l.sub
	if s.groups == nil || l.groupsOwned == 0 {
		return
	}
	bl.entry.steps += l.groupsOwned // of which a loaded machine may have fewer in its heap
	mine, free := &l.groups, &s.groups.free
	if len(mine.heap) > len(free.heap) {
		mine.heap, free.heap = free.heap, mine.heap
		for _, g := range free.heap {
			g.in = free
		}
	}
	for _, g := range mine.heap {
		g.places[0], g.in = 0, free
		free.update(g, false)
	}
	mine.heap = nil
	bl.lookAgain(s)
}

// resumeGroups is for a link that was detached and comes back: what waited for the end of what it holds is its own
// again. What transactions have of a closed link may come back with another one's id.
func (bl *backlog) resumeGroups(l *link) {
	for di := l.first; di != 0 && l.sub.groups != nil; di = bl.store.deliveries.at(di).next {
		if d := bl.store.deliveries.at(di); d.flags&deliveryGrouped != 0 {
			bl.entry.steps++
			if g := l.sub.groups.of[bl.store.groupCode(d.message)>>1]; g.link != l.id {
				bl.assign(l.sub, g, l)
			} else {
				bl.lineUp(l.sub, g)
			}
		}
	}
}

// lookAgain is for when a group has become free: links with selectors have passed over what was another's, so they
// begin again where something may wait.
func (bl *backlog) lookAgain(s *subscription) {
	bl.addresses.touch(s)
	if len(s.filtered) == 0 {
		return
	}
	low, back := bl.top(s)
	for at := range s.lanes {
		from := s.lanes[at].cursor
		if back {
			switch first := firstOf(from); {
			case first == firstOf(low):
				from = min(from, low)
			case order(first) > order(low):
				from = first
			}
		}
		for _, l := range s.filtered {
			if l.filter.scan[at] > from {
				l.filter.lookFrom(at, from)
				bl.links.markAllowance(l)
			}
		}
	}
	bl.entry.steps += len(s.filtered)
}

// markGroup notes that a group's record is to be written.
func (bl *backlog) markGroup(s *subscription, g *group) {
	if !g.marked {
		g.marked = true
		bl.dirty.groups = append(bl.dirty.groups, groupAt{s, g})
	}
}

type groupAt struct {
	subscription *subscription
	group        *group
}

func appendGroupKey(dst []byte, group uint16, subscription uint64, id uint32) []byte {
	return binary.BigEndian.AppendUint32(appendIDKey(dst, group, keyGroup, subscription), id)
}

func (bl *backlog) flushGroups() {
	for _, at := range bl.dirty.groups {
		g := at.group
		if g.marked = false; g.link == 0 || at.subscription.groups == nil {
			continue
		}
		bl.writer.keyBuf = appendGroupKey(bl.writer.keyBuf[:0], bl.writer.group, at.subscription.id, g.id)
		bl.writer.valueBuf = putBools(putUint(putUint(bl.writer.valueBuf[:0], g.link), g.since), g.closed)
		bl.writer.save(g.stored, bl.writer.keyBuf, bl.writer.valueBuf)
		g.stored = true
	}
	bl.dirty.groups = emptied(bl.dirty.groups)
}
