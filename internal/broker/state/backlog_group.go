package state

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// Message groups. All messages with the same group-id (AMQP 1.0 section 3.2.4, or JMSXGroupID) go to one link, the
// group's owner. That is the link that got the first of them, for as long as it is live, which means until it ends.
// A worker's link owns a group only while it holds one of its messages, as if each of them closed the group.
// A group changes owner only while none of its messages is in flight, so they are processed in order (rule C11 in
// internal/rules.md). backlog_serial.go builds serial groups on this, and lets groups wait for a retry.
//
// Each subscription scans its waiting messages and indexes them in heaps: one for each group, and one for the
// messages without an owner. A link therefore never has to skip another link's message twice. Only the owners
// and the scan position are stored, and Load rebuilds the heaps.
//
// mi and di are the slab indexes of a message and of a delivery, which is a message's state in one
// subscription.

// group is one message group in one subscription: its owner and its waiting messages.
type group struct {
	id     uint32 // its group code (see groupCodeOf), shifted right by one bit
	stored bool   // has a key on disk
	marked bool   // is in dirty.groups
	// closed is true if the last delivered message was marked as the end of the group, or went to a worker.
	closed     bool
	owner      uint64 // ID of the owning link, lockedGroup or 0; an ended link stays the owner until held is 0
	assignment uint64 // the value of groups.lastAssignment when it got its owner
	held       uint32 // number of the group's deliveries that links hold, or that lock it during a back-off
	backoffs   uint32 // how many of those are in back-off while a link owns the group
	// waiting holds the group's indexed messages. first is the sequence number of the first of them, or 0 if
	// there is none; it may be stale. The group is sorted by first in the heap listedIn, which belongs to its
	// owner's link.groups, or is groups.orphaned or groups.paced.
	waiting   waitHeap
	first     uint64
	listedIn  *timers.Heap[*group]
	heapIndex [2]int // its index + 1 in listedIn, and in groups.byAge
	blocked   uint32 // its part of groups.blocked
	// hasPace is true while group-rate remembers the group, and paced while that makes it wait (dispatcher_rate.go).
	hasPace, paced bool
}

// groupHeaps holds groups that have waiting messages, by their first one.
type groupHeaps struct {
	// retries has those whose first message is a due retry, and attempts all others. A group whose first message is stale
	// is always in attempts.
	attempts, retries timers.Heap[*group]
}

// takeAll empties the heaps, and returns their groups.
func (h *groupHeaps) takeAll() []*group {
	all := append(h.attempts.Items, h.retries.Items...)
	*h = groupHeaps{}
	for _, g := range all {
		g.listedIn = nil
		g.heapIndex[0] = 0
	}
	return all
}

// groups is the group state of a subscription. It is created with the first grouped message.
type groups struct {
	byID           map[uint32]*group
	lastAssignment uint64 // number of the latest assignment of a group to a link
	// scan is the scan position of each priority. The waiting messages before it, and all returned messages,
	// are in the heaps.
	scan []uint64
	// unowned has the messages that have no group, or whose group had no owner when they were indexed. A due retry is
	// in its group's heap instead, or in looseRetries if it has no group.
	unowned, looseRetries seqnum.Set
	orphaned              groupHeaps          // groups that have waiting messages but no live owner
	paced                 timers.Heap[*group] // paced groups that have waiting messages, whatever their owner
	byAge                 timers.Heap[*group] // groups that a link owns, oldest assignment first
	locked                int                 // number of groups with the owner lockedGroup
	backingOff            int                 // number of groups whose backoffs are not 0
	// blocked counts the indexed messages that a new link could not take. Only monitoring reads it.
	blocked uint64
	// passed holds, by group, the messages that a link's selector matched while another link had the group, or while
	// they were behind a due retry.
	passed map[uint32]seqnum.Spans
	turns  *turns // nil unless workers read a backlog
}

// maxGroups is how many groups a subscription remembers. Above that, it forgets the group with the oldest
// assignment that has nothing in flight. That group's next message picks a new owner.
const maxGroups = 100_000

// waitHeap is a heap of the numbers of waiting messages. Removal is lazy, so it may have stale entries.
type waitHeap struct {
	numbers   seqnum.Heap
	compactAt int // the size above which stale entries are dropped
}

// groupCodeOf returns a message's group code, or 0 if it has no group. The upper 31 bits are a hash of the
// group-id, and the lowest bit is set if the message closes the group. Groups whose hashes collide share an
// owner.
func groupCodeOf(head *msgcodec.Head) uint32 {
	id := head.GroupID()
	if len(id) == 0 {
		return 0
	}
	// The hash is at least 1, so that the code is never 0.
	code := max(uint32(xxhash.Sum64(id))&^1, 2)
	if head.GroupSequence() == 1<<32-1 { // ActiveMQ closes a group with the sequence number -1
		code |= 1
	}
	return code
}

// HeapKey sorts groups by the age of their assignment in groups.byAge (which == 1). In the other heaps it sorts
// them by their first waiting message. Key 0 keeps a group out of a heap.
func (g *group) HeapKey(which int) int64 {
	switch {
	case which == 1:
		return int64(g.assignment)
	case g.first == 0:
		return 0
	}
	// flipping the top bit keeps the order in a signed key; the result is never 0
	return int64(seqnum.Order(g.first) ^ 1<<63)
}

func (g *group) Before(other *group) bool { return g.id < other.id }
func (g *group) HeapIndex(which int) *int { return &g.heapIndex[which] }

// grouping reports whether s must honour groups, which is the case if it can have several links. An unshared
// subscription can have several only if they set link.shares. It honours groups once such a link has received a
// grouped message, or has found one in flight.
func (s *subscription) grouping() bool { return s.isQueue() || s.options.Shared || s.groups != nil }

func newGroups() *groups {
	return &groups{
		byID: make(map[uint32]*group), byAge: timers.Heap[*group]{Which: 1}, passed: make(map[uint32]seqnum.Spans),
	}
}

// initGroups creates the group state of s. All returned messages start without an owner.
func (bl *backlog) initGroups(s *subscription) *groups {
	gs := newGroups()
	gs.unowned = s.returned.Clone()
	for i := range s.priorities {
		gs.scan = append(gs.scan, s.priorities[i].cursor)
	}
	s.groups = gs
	if s.retries != nil {
		gs.unowned = s.retries.others.Clone()
		for seq := range s.retries.due.All() {
			bl.indexMessage(s, seq, bl.store.groupOf(s.address, seq))
		}
	}
	bl.subscriptions.markPosition(s)
	return gs
}

// countHeldGroups is called before the first link shares an unshared subscription. Ended links may still hold messages
// for a transaction, which count in no group yet. Later messages of those groups must not overtake them.
func (bl *backlog) countHeldGroups(s *subscription) {
	if !s.grouping() && len(s.links) == 0 && s.inFlight > 0 && bl.cluster.has(command.SharingCountsHeldGroups) {
		bl.joinHeldGroups(s)
	}
}

// joinHeldGroups makes the deliveries in flight count in their groups, which s has ignored until now. A group of which
// several links hold messages is locked, unless all of them have ended.
func (bl *backlog) joinHeldGroups(s *subscription) {
	for _, l := range s.address.allLinks {
		for di := l.first; di != 0 && l.sub == s; di = bl.deliveries.records.At(di).next {
			bl.entry.steps++
			code := bl.store.groupCode(bl.deliveries.records.At(di).message)
			if code == 0 || bl.deliveries.excluded[di].n > 0 {
				continue
			}
			if g := bl.ensureGroup(s, code); g.held > 0 && g.owner != l.id && len(s.links) > 0 {
				bl.lockGroup(s, di)
			} else {
				bl.joinGroup(s, l, di, code)
				bl.deliveries.mark(di)
			}
		}
	}
}

// mayReceive reports whether l may receive the next message of g: either l owns g and none of it is in back-off, or
// g has no live owner and nothing in flight. It is true if g is nil, and false while g is paced.
func (bl *backlog) mayReceive(l *link, g *group) bool {
	if g == nil || g.paced {
		return g == nil
	}
	return (g.owner == l.id && g.backoffs == 0) || (g.held == 0 && !bl.links.isLive(g.owner))
}

// groupAllows reports whether a waiting message has no group, or a group that l may receive from. Callers skip
// this check for a message that a link has settled as undeliverable-here. Such a message has left its group, so
// that a link other than the owner can take it.
func (bl *backlog) groupAllows(s *subscription, l *link, mi uint32) bool {
	if s.groups == nil {
		return true
	}
	seq := bl.store.messages.At(mi).seq
	g := s.groups.byID[s.waitsAs(seq, bl.store.groupCode(mi))>>1]
	return bl.mayReceive(l, g) && !bl.awaitsOffer(s, g, seq)
}

// ensureGroup returns the group with that code, which it creates without an owner if necessary.
func (bl *backlog) ensureGroup(s *subscription, code uint32) *group {
	gs := s.groups
	if gs == nil {
		gs = bl.initGroups(s)
	}
	g := gs.byID[code>>1]
	if g == nil {
		g = &group{id: code >> 1}
		gs.byID[g.id] = g
	}
	return g
}

// joinGroup records that l has received a message of a group, which makes l the group's owner.
func (bl *backlog) joinGroup(s *subscription, l *link, di, code uint32) {
	g := bl.ensureGroup(s, code)
	g.held++
	if g.owner != l.id {
		bl.assignGroup(s, g, l)
	}
	bl.deliveries.records.At(di).flags |= deliveryGrouped
	if closes := code&1 != 0 || l.isWorker(); closes != g.closed {
		g.closed = closes
		bl.markGroup(s, g)
	}
}

// assignGroup makes l the owner of g. If the subscription now has too many groups, it forgets a few old ones.
// An old group with messages in flight cannot be forgotten, so it is treated as newly assigned instead.
func (bl *backlog) assignGroup(s *subscription, g *group, l *link) {
	gs := s.groups
	if g.owner == 0 {
		bl.totals.groupsKnown++
	} else if old := bl.links.byID[g.owner]; old != nil {
		old.groupsOwned--
	}
	l.groupsOwned++
	bl.subscriptions.markPosition(s)
	gs.lastAssignment++
	g.owner, g.assignment = l.id, gs.lastAssignment
	gs.byAge.Update(g, false)
	bl.markGroup(s, g)
	bl.enqueueGroup(s, g)
	for range 4 {
		if len(gs.byAge.Items) <= bl.maxGroups {
			return
		}
		if oldest := gs.byAge.Items[0]; oldest.held == 0 {
			bl.forgetGroup(s, oldest)
		} else {
			gs.lastAssignment++
			oldest.assignment = gs.lastAssignment
			gs.byAge.Update(oldest, false)
			bl.markGroup(s, oldest)
		}
	}
}

// leaveGroup records that a link no longer holds a delivery, or that its back-off is over. If that was its group's
// last one, and the group is closed or serial or its owner has ended, other links may now take the group.
// A delivery that was put on hold stays in its group until endHold.
func (bl *backlog) leaveGroup(s *subscription, di uint32) {
	d := bl.deliveries.records.At(di)
	if d.flags&deliveryGrouped == 0 || d.wasHeld() {
		return
	}
	d.flags &^= deliveryGrouped
	if s.groups == nil { // the subscription has been deleted
		return
	}
	g := s.groups.byID[bl.store.groupCode(d.message)>>1]
	g.held--
	goesOn := d.phase.isSetAside() && g.owner != lockedGroup && s.groups.removeBackoff(g)
	switch {
	case g.held == 0 && (g.closed || g.owner == lockedGroup):
		bl.forgetGroup(s, g)
	case goesOn, g.held == 0 && !bl.links.isLive(g.owner):
		bl.enqueueGroup(s, g)
		bl.offerGroups(s, g)
	}
}

// forgetGroup resets a group that has nothing in flight, as if it never had an owner.
func (bl *backlog) forgetGroup(s *subscription, g *group) {
	bl.disown(s, g)
	bl.enqueueGroup(s, g)
	bl.offerGroups(s, g)
}

// disown removes the owner of g, and its record.
func (bl *backlog) disown(s *subscription, g *group) {
	gs := s.groups
	if g.owner == lockedGroup {
		gs.locked--
	} else if l := bl.links.byID[g.owner]; l != nil {
		l.groupsOwned--
	}
	bl.totals.groupsKnown--
	g.owner, g.closed = 0, false
	gs.byAge.Update(g, true)
	g.assignment = 0
	bl.deleteGroupRecord(s, g)
}

// needsRecord reports whether g must be stored. A lock is stored with its delivery.
func (gs *groups) needsRecord(g *group) bool {
	return (g.owner != 0 && g.owner != lockedGroup) || gs.passed[g.id] != nil
}

// deleteGroupRecord deletes the record of g, if it has one.
func (bl *backlog) deleteGroupRecord(s *subscription, g *group) {
	if g.stored {
		g.stored = false
		bl.writer.deleteGroupKey(keys.Group, s, g.id)
	}
}

// releaseGroups gives up the groups of a link that ends. Other links can take each group once its deliveries in
// flight are gone.
func (bl *backlog) releaseGroups(l *link) {
	s := l.sub
	if s.groups == nil || l.groupsOwned == 0 {
		return
	}
	// All nodes must count the same work. The size of l.groups would not do, because it may differ after a restart.
	bl.entry.steps += l.groupsOwned
	for _, g := range l.groups.takeAll() {
		s.listGroup(g, &s.groups.orphaned) // the link may still count as live
	}
	bl.offerGroups(s, s.groups.passedOf(l.id)...)
}

// shareGroups takes the groups from a link that has become a worker's. It has some only if it was attached before
// feature level 12.
func (bl *backlog) shareGroups(l *link) {
	if l.groupsOwned == 0 {
		return
	}
	bl.entry.steps += l.groupsOwned
	for _, id := range sortedKeys(l.sub.groups.byID) {
		if g := l.sub.groups.byID[id]; g.owner == l.id {
			bl.takeFromOwner(l.sub, g)
		}
	}
}

// resumeGroups makes a link that is attached again the owner of the groups of all deliveries that it holds.
// Those groups may name another link as their owner: when a link is closed, its deliveries in open transactions
// move to a link with a new ID.
func (bl *backlog) resumeGroups(l *link) {
	for di := l.first; di != 0 && l.sub.groups != nil; di = bl.deliveries.records.At(di).next {
		if d := bl.deliveries.records.At(di); d.flags&deliveryGrouped != 0 {
			bl.entry.steps++
			if g := l.sub.groups.byID[bl.store.groupCode(d.message)>>1]; g.owner != l.id && g.owner != lockedGroup {
				bl.assignGroup(l.sub, g, l)
			} else {
				bl.enqueueGroup(l.sub, g)
			}
		}
	}
}

// markGroup notes that a group's record must be written.
func (bl *backlog) markGroup(s *subscription, g *group) {
	if !g.marked {
		g.marked = true
		bl.dirty.groups = append(bl.dirty.groups, groupRef{s, g})
	}
}

type groupRef struct {
	subscription *subscription
	group        *group
}

func (bl *backlog) flushGroups() {
	if bl.cluster.has(command.SortedGroupWrites) {
		// A group that is forgotten and assigned again keeps its place in the list only if the index still has it.
		slices.SortFunc(bl.dirty.groups, func(a, b groupRef) int {
			return cmp.Or(a.subscription.Compare(b.subscription), cmp.Compare(a.group.id, b.group.id))
		})
	}
	for _, at := range bl.dirty.groups {
		g := at.group
		g.marked = false
		// The group may have been forgotten, and another one may have its ID by now.
		if gs := at.subscription.groups; gs == nil || gs.byID[g.id] != g || !gs.needsRecord(g) {
			continue
		}
		bl.writer.keyBuf = keys.AppendGroup(bl.writer.keyBuf[:0], bl.writer.group, keys.Group, at.subscription.id, g.id)
		bl.writer.valueBuf = putBools(putUint(putUint(bl.writer.valueBuf[:0], g.owner), g.assignment), g.closed)
		bl.writer.valueBuf = putSpans(bl.writer.valueBuf, at.subscription.groups.passed[g.id])
		bl.writer.save(g.stored, bl.writer.keyBuf, bl.writer.valueBuf)
		g.stored = true
	}
	bl.dirty.groups = resetList(bl.dirty.groups)
}
