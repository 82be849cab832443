package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// Groups take turns for workers with several handlers (rule C30 in internal/rules.md). While the oldest free message
// belongs to a busy group, every second delivery is that message, so none waits much over twice as long as by age. The
// other deliveries go round the groups in the order of their hashes, so a quiet group soon gets one. The messages
// without a group count as one more group in that round.
//
// To know the groups, a subscription looks ahead: it sorts its waiting messages by group, after the deliveries of a
// log entry and with the steps that those have left. The memory for that does not depend on the number of groups. Only
// the positions are stored, and Load sorts the messages again.
//
// mi is the slab index of a message. A step is roughly the cost of touching one message.

const (
	// busyMessages is how many waiting messages of one priority make a group busy.
	busyMessages = 100
	// maxAhead limits the sorted messages of one priority.
	maxAhead = 1 << 20
	// aheadShare is the part of the memory budget that the sorted messages of all subscriptions may take: a quarter.
	aheadShare = 4
	// maxSkipped is how many groups one turn passes because they are out or wait for a retry.
	maxSkipped = 64
	// skippedPerStep is how many of those count as one step.
	skippedPerStep = 8
)

// turns is what a subscription knows to let its groups take turns.
type turns struct {
	last      uint32 // the ID of the group that the round has reached
	roundNext bool   // the next delivery is the round's, and not the oldest message
	// unfinished is true while the subscription is in backlog.lookingAhead. Only a delivery sets it, so that a restarted
	// node looks ahead in the same entries as the others.
	unfinished bool
	priorities []sortedAhead // parallel to address.nextSeq
}

// sortedAhead has all waiting messages of one priority before end, except the restricted ones.
type sortedAhead struct {
	end      uint64
	messages compact.Sorted[groupedMessage]
}

// groupedMessage is a waiting message with the ID of its group, which is 0 if it has none.
type groupedMessage struct {
	seq   uint64
	group uint32
}

// Compare sorts by group, and then by age.
func (x groupedMessage) Compare(y groupedMessage) int {
	if x.group != y.group {
		return cmp.Compare(x.group, y.group)
	}
	return cmp.Compare(x.seq, y.seq)
}

// firstFrom returns the first message of the first group whose ID is at least id, or else that of the lowest group.
func (x *sortedAhead) firstFrom(id uint32) groupedMessage {
	for found := range x.messages.Seek(func(m groupedMessage) bool { return m.group >= id }) {
		return found
	}
	for found := range x.messages.From(0) {
		return found
	}
	return groupedMessage{}
}

// hasAtLeast reports whether a group has n messages or more.
func (x *sortedAhead) hasAtLeast(id uint32, n int) bool {
	for m := range x.messages.Seek(func(m groupedMessage) bool { return m.group >= id }) {
		if n--; n == 0 || m.group != id {
			return m.group == id
		}
	}
	return false
}

// turns returns the turns of s, or nil.
func (s *subscription) turns() *turns {
	if s.groups == nil {
		return nil
	}
	return s.groups.turns
}

// sortedAheadOf returns the set that covers the message seq, or nil if s has not looked that far.
func (s *subscription) sortedAheadOf(seq uint64) *sortedAhead {
	if s.turns() == nil {
		return nil
	}
	if x := &s.turns().priorities[s.address.priorityIndex(seq)]; seq < x.end {
		return x
	}
	return nil
}

// addToTurns is called when a message begins to wait, and removeFromTurns when it stops.
func (bl *backlog) addToTurns(s *subscription, seq uint64, code uint32) {
	if x := s.sortedAheadOf(seq); x != nil {
		bl.totals.sortedAhead -= uint64(x.messages.Len())
		x.messages.Add(groupedMessage{seq, code >> 1})
		bl.totals.sortedAhead += uint64(x.messages.Len())
	}
}

func (bl *backlog) removeFromTurns(s *subscription, seq uint64, mi uint32) {
	if x := s.sortedAheadOf(seq); x != nil {
		bl.totals.sortedAhead -= uint64(x.messages.Len())
		x.messages.Remove(groupedMessage{seq, bl.store.groupCode(mi) >> 1})
		bl.totals.sortedAhead += uint64(x.messages.Len())
	}
}

// takesTurns reports whether the groups take turns in the deliveries to l.
func (bl *backlog) takesTurns(l *link) bool {
	return l.handlers == command.SeveralHandlers && l.sub.groups != nil && !bl.policies.exclusive(l.sub)
}

// takeTurn returns the next message for l, whose oldest free one is given, and the steps taken.
func (bl *backlog) takeTurn(l *link, oldest uint64) (seq uint64, steps int) {
	s := l.sub
	x := s.sortedAheadOf(oldest)
	if x == nil || !bl.takesTurns(l) {
		return oldest, 0
	}
	if seq, steps = bl.retryInTurn(l, oldest); seq != 0 {
		return seq, steps
	}
	if s.retries.isDue(oldest) {
		return oldest, steps
	}
	code := s.waitsAs(oldest, bl.store.groupCode(bl.pager.find(s.address, oldest)))
	if code == 0 || !x.hasAtLeast(code>>1, bl.busyMessages) {
		return oldest, steps
	}
	t := s.turns()
	bl.subscriptions.markPosition(s)
	if t.roundNext = !t.roundNext; t.roundNext {
		return oldest, steps
	}
	for skipped := range maxSkipped {
		next := x.firstFrom(t.last + 1)
		t.last = next.group
		if !s.retries.isDue(next.seq) && bl.mayHaveTurn(l, next) {
			return next.seq, steps + skipped/skippedPerStep
		}
	}
	return oldest, steps + maxSkipped/skippedPerStep
}

// retryInTurn returns the longest due retry with the priority of oldest that l may get, if it is the retries' turn, and
// otherwise 0. Unlike longestDue, it lets that pass older messages. A quiet group would otherwise wait for the whole
// backlog after one failure.
func (bl *backlog) retryInTurn(l *link, oldest uint64) (seq uint64, steps int) {
	s := l.sub
	if s.retries.countDue() == 0 || s.retries.share != (retryShare{}) {
		return 0, 0
	}
	x, skipped := s.sortedAheadOf(oldest), 0
	for r := range s.retries.line.Seek(func(r dueRetry) bool { return seqnum.ComparePriority(r.seq, oldest) >= 0 }) {
		if skipped == maxSkipped || seqnum.ComparePriority(r.seq, oldest) != 0 {
			break
		}
		m := groupedMessage{r.seq, r.code >> 1}
		if (m.group == 0 || x.firstFrom(m.group) == m) && bl.mayHaveTurn(l, m) {
			return r.seq, skipped / skippedPerStep
		}
		skipped++
	}
	return 0, skipped / skippedPerStep
}

// mayHaveTurn reports whether the first message of a group can go to l.
func (bl *backlog) mayHaveTurn(l *link, first groupedMessage) bool {
	s := l.sub
	if !bl.mayReceive(l, s.groups.byID[first.group]) {
		return false
	}
	return l.filter == nil || bl.examine(l, bl.pager.find(s.address, first.seq))
}

// noteDelivered lets the subscription of l look ahead after a delivery, if any of its groups can be busy.
func (bl *backlog) noteDelivered(l *link) {
	s := l.sub
	switch {
	case !bl.takesTurns(l):
	case s.waiting() == 0:
		bl.subscriptions.dropTurns(s)
	case s.turns() != nil:
		bl.resumeLookAhead(s)
	case s.waiting() >= uint64(bl.busyMessages):
		s.groups.turns = &turns{priorities: make([]sortedAhead, len(s.priorities))}
		bl.resumeLookAhead(s)
	}
}

func (bl *backlog) resumeLookAhead(s *subscription) {
	s.turns().unfinished = true
	bl.lookingAhead = insertSorted(bl.lookingAhead, s, (*subscription).Compare)
}

// lookAhead sorts further messages for about budget steps, which the subscriptions share.
func (bl *backlog) lookAhead(budget int) {
	isOver := func(s *subscription) bool { return s.turns() == nil || !s.turns().unfinished }
	bl.lookingAhead = slices.DeleteFunc(bl.lookingAhead, isOver)
	for at, s := range bl.lookingAhead {
		if budget <= 0 {
			break
		}
		share := takeShare(&budget, len(bl.lookingAhead)-at)
		s.turns().unfinished = !bl.sortAhead(s, &share)
		budget += share
		bl.subscriptions.markPosition(s)
	}
	bl.lookingAhead = slices.DeleteFunc(bl.lookingAhead, isOver)
}

// sortAhead sorts the next messages of s, and subtracts its steps from *budget. It returns false if those ran out.
func (bl *backlog) sortAhead(s *subscription, budget *int) (done bool) {
	if bl.totals.memoryStatus() != command.CapacityOK {
		return true
	}
	memory := bl.totals.capacity.budget / aheadShare
	for at := range s.turns().priorities {
		x := &s.turns().priorities[at]
		for x.messages.Len() < maxAhead && (memory == 0 || bl.totals.sortedAhead*sortedAheadCost < memory) {
			seq := s.nextToSort(at, x.end)
			if seq == s.address.nextSeq[at] {
				break
			}
			if *budget <= 0 {
				return false
			}
			*budget--
			x.end = seq + 1
			if bl.waits(s, seq) {
				bl.addToTurns(s, seq, bl.store.groupCode(bl.pager.find(s.address, seq)))
			}
		}
	}
	return true
}

// nextToSort returns the first number, from the given one on, that may be a waiting message of the priority with
// index at. That is the priority's next number if there is none. from may be 0.
func (s *subscription) nextToSort(at int, from uint64) uint64 {
	end := s.address.nextSeq[at]
	from = max(from, seqnum.FirstOf(end))
	cursor := min(s.priorities[at].cursor, end)
	if from < cursor {
		if s.returned.Has(from) {
			return from
		}
		if seq := s.returned.After(from); from < seq && seq < cursor {
			return seq
		}
	}
	return s.address.nextStored(max(from, cursor), end)
}
