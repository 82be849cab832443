package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// The group index lets a link find its next message without scanning those of other links' message groups (see
// backlog_group.go). It consists of a heap of sequence numbers for each group, and a set of the unowned messages.
// The groups themselves are in heaps too: that of their owning link, or the heap of orphaned groups if that link
// has ended. Messages are indexed lazily, up to a scan position in each priority.
//
// mi is the slab index of a message, and 0 means none. A step is the unit in which the work of a log entry is
// limited, roughly the cost of touching one message.

// pushWaiting pushes a waiting message onto a heap of the group index. Removal is lazy: stale entries are
// dropped once the heap grows past x.compactAt.
func (bl *backlog) pushWaiting(s *subscription, x *waitHeap, seq uint64) {
	x.numbers.Push(seq)
	if len(x.numbers) <= x.compactAt {
		return
	}
	x.numbers.Prune(func(seq uint64) bool { return !bl.waits(s, seq) })
	x.compactAt = 2*len(x.numbers) + 64
}

// top returns the first message in the heap that is still waiting, or 0 if there is none. It drops the
// stale entries before it.
func (x *waitHeap) top(bl *backlog, s *subscription) uint64 {
	for {
		if seq, ok := x.numbers.Top(); !ok || bl.waits(s, seq) {
			return seq
		}
		x.numbers.Pop()
	}
}

// waits reports whether a message is waiting in s, without reading from disk. It is false if a link has settled the
// message as undeliverable-here, because such messages are not indexed.
func (bl *backlog) waits(s *subscription, seq uint64) bool {
	return bl.isUnread(s, seq) || s.returned.Has(seq)
}

// isUnread is like waits, but false for a returned message.
func (bl *backlog) isUnread(s *subscription, seq uint64) bool {
	return seq >= s.priority(seq).cursor && bl.store.exists(s.address, seq) && !bl.deliveries.exists(s, seq)
}

// indexReturned adds a returned message to the group index. If s has no index, it creates one for a grouped
// message.
func (bl *backlog) indexReturned(s *subscription, seq uint64) {
	code := bl.store.groupOf(s.address, seq)
	bl.addToTurns(s, seq, code)
	switch {
	case s.groups != nil:
		bl.indexMessage(s, seq, code)
	case code != 0 && s.grouping():
		bl.initGroups(s) // this indexes all returned messages, including seq
	}
}

// indexMessage puts a message in its group's heap if it is a due retry, or if the group is paced, or has a live owner
// or deliveries in flight. Any other goes in one of the sets.
func (bl *backlog) indexMessage(s *subscription, seq uint64, code uint32) {
	code = s.waitsAs(seq, code)
	switch g, isRetry := s.groups.byID[code>>1], s.retries.isDue(seq); {
	case isRetry && code == 0:
		s.groups.looseRetries.Add(seq)
	case isRetry:
		bl.pushToGroup(s, bl.ensureGroup(s, code), seq)
	case g != nil && (g.paced || g.held > 0 || bl.links.isLive(g.owner)):
		bl.pushToGroup(s, g, seq)
	default:
		s.groups.unowned.Add(seq)
	}
}

// unindexRetry is called when a due retry has stopped waiting. Its group must leave the heap of retries at once,
// because a search for first attempts would not look there.
func (bl *backlog) unindexRetry(s *subscription, seq uint64, code uint32) {
	if code == 0 {
		s.groups.looseRetries.Remove(seq)
		return
	}
	g := s.groups.byID[code>>1]
	if s.groups.passed[g.id] != nil {
		bl.offerGroups(s, g)
	}
	bl.enqueueGroup(s, g)
}

// pushToGroup puts a message in its group's heap.
func (bl *backlog) pushToGroup(s *subscription, g *group, seq uint64) {
	bl.pushWaiting(s, &g.waiting, seq)
	if g.first == 0 || seqnum.Order(seq) < seqnum.Order(g.first) {
		g.first = seq
	}
	bl.enqueueGroup(s, g)
}

// enqueueGroup puts g in its owner's heap, or in the heap of orphaned groups if it has no live owner. A group
// without waiting messages is in neither, and is deleted if it has no owner, no pace and nothing in flight.
func (bl *backlog) enqueueGroup(s *subscription, g *group) {
	heaps := &s.groups.orphaned
	if l := bl.links.byID[g.owner]; l != nil && bl.links.isLive(l.id) {
		heaps = &l.groups
	}
	s.listGroup(g, heaps)
}

// listGroup is like enqueueGroup, for the given heaps.
func (s *subscription) listGroup(g *group, heaps *groupHeaps) {
	to := &heaps.attempts
	if g.paced {
		to = &s.groups.paced
	} else if s.retries.isDue(g.first) {
		to = &heaps.retries
	}
	s.groups.blocked -= uint64(g.blocked)
	g.blocked = 0
	if g.paced || g.held > 0 || heaps != &s.groups.orphaned {
		g.blocked = uint32(len(g.waiting.numbers))
	}
	s.groups.blocked += uint64(g.blocked)
	if g.listedIn != nil && g.listedIn != to {
		g.listedIn.Update(g, true)
	}
	g.listedIn = to
	if g.first != 0 {
		to.Update(g, false)
		return
	}
	to.Update(g, true)
	g.listedIn = nil
	if g.owner == 0 && g.held == 0 && !g.hasPace {
		delete(s.groups.byID, g.id)
	}
}

// firstUnowned returns the first message in the unowned set that l may receive, or 0. On the way, it moves the
// messages whose group now belongs to another link, or waits for a due retry, to that group's heap.
func (bl *backlog) firstUnowned(s *subscription, l *link) uint64 {
	gs := s.groups
	for {
		seq, ok := gs.unowned.First()
		if !ok {
			return 0
		}
		if bl.waits(s, seq) {
			g := gs.byID[s.waitsAs(seq, bl.store.groupOf(s.address, seq))>>1]
			if bl.mayReceive(l, g) && !bl.mayFollowRetry(s, g, seq) {
				return seq
			}
			bl.pushToGroup(s, g, seq)
		}
		gs.unowned.Remove(seq)
	}
}

// mayFollowRetry reports whether s has due retries, and the heap of g has a message before seq. g may be nil.
func (bl *backlog) mayFollowRetry(s *subscription, g *group, seq uint64) bool {
	return g != nil && s.retries.countDue() > 0 && earliest(g.waiting.top(bl, s), seq) != seq
}

// followsRetry reports whether the group with that code has a due retry before seq. Every due retry is in its group's
// heap, so the result is the same after a restart.
func (s *subscription) followsRetry(seq uint64, code uint32) bool {
	if s.groups == nil || s.groups.byID[code>>1] == nil {
		return false
	}
	return slices.ContainsFunc(s.groups.byID[code>>1].waiting.numbers, func(other uint64) bool {
		return seqnum.Compare(other, seq) < 0 && s.retries.isDue(other)
	})
}

// earliest returns the message that is delivered first. 0 stands for none.
func earliest(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return a | b
	}
	return seqnum.Earlier(a, b)
}

// firstInGroups returns the first message that l may receive from the groups in a heap, or 0. On the way, it
// corrects the groups whose place in that heap is out of date.
func (bl *backlog) firstInGroups(s *subscription, l *link, in *timers.Heap[*group]) uint64 {
	for len(in.Items) > 0 {
		g := in.Items[0]
		switch seq := g.waiting.top(bl, s); {
		case seq != g.first:
			g.first = seq
			bl.enqueueGroup(s, g)
		case bl.mayReceive(l, g):
			return seq
		case g.backoffs == 0 && bl.links.isLive(g.owner): // its owner has been attached again
			bl.enqueueGroup(s, g)
		default: // leaveGroup enqueues it again once it can go on
			in.Update(g, true)
			g.listedIn = nil
		}
	}
	return 0
}

// firstIndexed returns the first message in the group index that l may receive, or 0.
func (bl *backlog) firstIndexed(s *subscription, l *link) uint64 {
	seq := bl.firstIndexedAttempt(s, l) // first, because it may move groups to the heaps of retries
	if s.retries.countDue() == 0 {
		return seq
	}
	loose, _ := s.groups.looseRetries.First()
	seq = earliest(seq, loose)
	seq = earliest(seq, bl.firstInGroups(s, l, &l.groups.retries))
	return earliest(seq, bl.firstInGroups(s, l, &s.groups.orphaned.retries))
}

// firstIndexedAttempt is like firstIndexed, but leaves out due retries and the messages behind them in their groups.
func (bl *backlog) firstIndexedAttempt(s *subscription, l *link) uint64 {
	seq := bl.firstUnowned(s, l)
	seq = earliest(seq, bl.firstInGroups(s, l, &l.groups.attempts))
	return earliest(seq, bl.firstInGroups(s, l, &s.groups.orphaned.attempts))
}

// indexCost is the cost of indexing one message, in units of 1/passedPerStep of a step.
const indexCost = 16

// nextGrouped returns the next message for l, which has no selector, in a subscription with groups. seq is 0 if
// there is none. It indexes further messages as needed, and returns the cost of that in units of
// 1/passedPerStep of a step. done is false if the budget of steps ran out first.
//
// If retry is not 0, it is the result of such a call. The new result is then a first attempt of the same priority.
func (bl *backlog) nextGrouped(s *subscription, l *link, retry uint64, budget int) (seq uint64, cost int, done bool) {
	var end uint64 // of the priority
	if retry != 0 {
		end = retry | seqnum.CounterMask
	}
	for {
		if retry == 0 {
			seq = bl.firstIndexed(s, l)
		} else if seq = bl.firstIndexedAttempt(s, l); earliest(seq, end) == end {
			seq = 0
		}
		at := bl.firstUnindexed(s, earliest(seq, end))
		if at < 0 {
			return seq, cost, true
		}
		if cost >= budget*passedPerStep {
			return 0, cost, false
		}
		cost += indexCost
		bl.indexNext(s, at)
	}
}

// firstUnindexed returns the index of the first priority with unindexed messages that would be delivered before
// seq, or -1. If seq is 0, any unindexed message counts. As a side effect, it moves scan positions up to the
// cursors.
func (bl *backlog) firstUnindexed(s *subscription, seq uint64) int {
	for at, next := range s.address.nextSeq {
		scan := &s.groups.scan[at]
		*scan = max(*scan, s.priorities[at].cursor)
		if *scan < next && (seq == 0 || seqnum.Order(*scan) < seqnum.Order(seq)) {
			return at
		}
	}
	return -1
}

// indexNext indexes the next message of the priority with index at. It skips a whole chunk of sequence numbers
// if that has no messages.
func (bl *backlog) indexNext(s *subscription, at int) {
	a, scan := s.address, &s.groups.scan[at]
	bl.subscriptions.markPosition(s)
	seq := *scan
	if chunkNo := seq >> chunkBits; !bl.store.hasChunk(a, chunkNo) {
		*scan = min((chunkNo+1)<<chunkBits, a.nextSeq[at])
		if bl.cluster.has(command.ScansSkipGaps) {
			*scan = a.nextStored(*scan, a.nextSeq[at])
		}
		return
	}
	*scan++
	if bl.isUnread(s, seq) { // returned messages are already indexed
		bl.indexMessage(s, seq, bl.store.groupCode(bl.pager.find(a, seq)))
	}
}

// clearGroupIndex empties the group index after a purge. Groups keep their owners.
func (bl *backlog) clearGroupIndex(s *subscription) {
	gs := s.groups
	if gs == nil {
		return
	}
	bl.subscriptions.dropTurns(s)
	if ownerless := gs.passedOf(0); len(ownerless) > 0 {
		bl.offerGroups(s, ownerless...) // this deletes their records
	}
	for _, g := range gs.orphaned.takeAll() {
		if g.owner == 0 && !g.hasPace {
			delete(gs.byID, g.id)
		}
	}
	gs.unowned, gs.looseRetries = seqnum.Set{}, seqnum.Set{}
	gs.paced = timers.Heap[*group]{}
	gs.blocked = 0
	for _, l := range s.links {
		l.groups = groupHeaps{}
	}
	for _, id := range sortedKeys(gs.byID) {
		g := gs.byID[id]
		g.waiting = waitHeap{}
		g.first = 0
		g.blocked = 0
		g.listedIn = nil
		g.heapIndex[0] = 0
	}
	copy(gs.scan, s.address.nextSeq)
	bl.entry.steps += (len(gs.byAge.Items) + gs.locked + bl.subscriptions.pacedGroups(s)) / passedPerStep
}
