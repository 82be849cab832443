package state

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// This file finds the next message for a link that has a selector. The link scans the waiting messages of each
// priority in order, and keeps its scan position between log entries. A returned message may lie before that
// position, so it is evaluated when it returns.
//
// mi and di are the slab indexes of a message and of a delivery, which is a message's state in one subscription. A
// step is the unit in which the work of a log entry is limited, roughly the cost of touching one message.

// filter is the selector of a link or a subscription. For a link it also records how far the selector has
// scanned, so that no message is evaluated twice.
type filter struct {
	encoded  []byte
	selector *selector.Selector
	text     string   // the selector as the client wrote it; kept only for named subscriptions
	scan     []uint64 // for each priority, the next sequence number to examine
	// matched holds the returned messages before scan that match. All other waiting messages before scan are
	// known not to match. The heap may have stale entries.
	matched seqnum.Heap
}

// newFilter decodes a selector, and returns nil for an empty one. An error means that this version cannot read
// the encoding, which only a node with a newer version could have produced.
func newFilter(encoded []byte) (*filter, error) {
	if len(encoded) == 0 {
		return nil, nil
	}
	s, err := selector.Decode(encoded)
	if err != nil {
		return nil, err
	}
	return &filter{encoded: bytes.Clone(encoded), selector: s}, nil
}

// resetScan makes the filter scan from the start of each priority.
func (f *filter) resetScan(a *address) {
	f.scan, f.matched = f.scan[:0], nil
	for _, next := range a.nextSeq {
		f.scan = append(f.scan, seqnum.FirstOf(next))
	}
}

// rescanFrom moves the scan position of the priority with index at back to from. It drops the matches from that
// position on, which the scan will find again. A restarted node would not have those matches either, and all
// nodes must behave alike.
func (f *filter) rescanFrom(at int, from uint64) {
	f.scan[at] = from
	f.matched.Prune(func(seq uint64) bool { return seqnum.ComparePriority(seq, from) == 0 && seq >= from })
}

// bytes returns the encoded selector, or nil if f is nil.
func (f *filter) bytes() []byte {
	if f == nil {
		return nil
	}
	return f.encoded
}

// sourceText returns the selector's text, or "" if f is nil.
func (f *filter) sourceText() string {
	if f == nil {
		return ""
	}
	return f.text
}

// headPerStep is how many bytes of a message's head, the sections before its body, a selector reads in one
// step.
const headPerStep = 4096

// eligible reports whether a waiting message may go to l, which has a selector. The message must match the
// selector, must not have been settled as undeliverable-here by l, and must not belong to another link's group.
// A message that any link has settled that way is outside its group.
func (bl *backlog) eligible(s *subscription, l *link, mi uint32) bool {
	if s.ofTopic() && !bl.has(s, mi) {
		return false
	}
	count, outside := uint32(0), false
	if di := bl.store.deliveryOf(s, mi); di != 0 {
		e := bl.store.excluded[di]
		if e.has(l.id) {
			return false
		}
		count, outside = bl.store.deliveries.At(di).count, e.n > 0
	}
	return (outside || bl.groupAllows(s, l, mi)) && bl.store.matches(l.filter.selector, mi, count)
}

// firstMatched returns the first message before l's scan position that is still waiting and that l may receive.
// It drops the stale entries before it.
func (bl *backlog) firstMatched(s *subscription, l *link) (seq uint64, ok bool) {
	f := l.filter
	for {
		if seq, ok = f.matched.Top(); !ok {
			return 0, false
		}
		if di := bl.store.returnedDelivery(s, seq, s.purgeGen); di != 0 {
			if e := bl.store.excluded[di]; !e.has(l.id) &&
				(e.n > 0 || bl.groupAllows(s, l, bl.store.deliveries.At(di).message)) {
				return seq, true
			}
		}
		f.matched.Pop() // stale entry
	}
}

// nextMatch returns the first waiting message that matches l's selector. It examines about budget messages at
// most, at one step each. ok is false if there is no match or the budget ran out; the next call continues where
// this one stopped.
func (bl *backlog) nextMatch(s *subscription, l *link, budget int) (seq uint64, ok bool, steps int) {
	seq, ok = bl.firstMatched(s, l)
	for at := range l.filter.scan {
		if ok && seqnum.Order(l.filter.scan[at]) >= seqnum.Order(seq) {
			break
		}
		var done bool
		if done, steps = bl.scanPriority(s, l, at, &seq, &ok, steps, budget); !done {
			return 0, false, steps
		}
	}
	return seq, ok, steps
}

// scanPriority does the work of nextMatch for the priority with index at. If it finds a match that comes before
// *seq, it sets *seq and *ok. done is false if the budget ran out. used is steps plus the steps of this call.
func (bl *backlog) scanPriority(
	s *subscription, l *link, at int, seq *uint64, ok *bool, steps, budget int,
) (done bool, used int) {
	a, scan := s.address, &l.filter.scan[at]
	for before := *scan; ; steps++ {
		if *scan != before {
			// The scan position is stored in the link's credit record.
			bl.links.markCredit(l)
		}
		if *scan >= a.nextSeq[at] || *ok && seqnum.Order(*scan) >= seqnum.Order(*seq) {
			return true, steps
		}
		if steps >= budget {
			return false, steps
		}
		n := uint64(1)
		bl.entry.headBuf = bl.entry.headBuf[:0]
		// Skip a whole chunk of sequence numbers if it has no messages.
		if chunkNo := *scan >> chunkBits; !bl.store.hasChunk(a, chunkNo) {
			n = min((chunkNo+1)<<chunkBits, a.nextSeq[at]) - *scan
		} else if mi := bl.store.find(a, *scan); mi != 0 && bl.store.isWaiting(s, *scan, mi) && bl.eligible(s, l, mi) {
			*seq, *ok = *scan, true
			return true, steps
		} else {
			steps += len(bl.entry.headBuf) / headPerStep
		}
		*scan += n
	}
}

// hasUnscanned reports whether there are messages that l's selector has not examined yet.
func (l *link) hasUnscanned() bool {
	for at, scan := range l.filter.scan {
		if scan < l.sub.address.nextSeq[at] {
			return true
		}
	}
	return false
}

// offer evaluates a returned message for the links whose selectors have already scanned past it, and adds it to
// their matches.
func (bl *backlog) offer(s *subscription, seq uint64, mi uint32) {
	for _, l := range s.filtered {
		if l.filter.scan[s.address.priorityIndex(seq)] <= seq || mutant.On(mutant.BackUnseen) {
			continue
		}
		bl.entry.headBuf = bl.entry.headBuf[:0]
		fits := bl.eligible(s, l, mi)
		bl.entry.steps += 1 + len(bl.entry.headBuf)/headPerStep
		if fits {
			l.filter.matched.Push(seq)
		}
	}
}

// firstReturned returns the first returned message of s. It drops the stale entries at the top of the heap,
// which are left when a message is taken out of order.
func (bl *backlog) firstReturned(s *subscription) (seq uint64, ok bool) {
	for {
		if seq, ok = s.returned.Top(); !ok || len(s.returned) == s.numReturned || bl.isReturned(s, seq) {
			return seq, ok
		}
		s.returned.Pop()
	}
}

// isReturned reports whether an entry of s.returned is still valid.
func (bl *backlog) isReturned(s *subscription, seq uint64) bool {
	di := bl.store.returnedDelivery(s, seq, s.purgeGen)
	return di != 0 && bl.store.excluded[di].n == 0
}

// pushReturned adds a message to s.returned, and compacts the heap once most of its entries are stale.
func (bl *backlog) pushReturned(s *subscription, seq uint64) {
	s.returned.Push(seq)
	s.numReturned++
	if s.idle.all {
		bl.noteIdle(s, seq)
	}
	bl.indexReturned(s, seq)
	if len(s.returned) <= 2*s.numReturned+64 {
		return
	}
	s.returned.Prune(func(seq uint64) bool { return !bl.isReturned(s, seq) })
}

// skipTaken advances the cursors past the gaps left by messages that were taken out of order. It goes from the
// highest priority down, until one cursor points at a waiting message or all are at the end. It returns how
// many numbers it skipped. done is false if the budget of steps ran out first.
func (bl *backlog) skipTaken(s *subscription, budget int) (skipped int, done bool) {
	for at := range s.priorities {
		n, done := bl.skipTakenIn(s, at, budget*passedPerStep-skipped)
		skipped += n
		if !done {
			return skipped, false
		}
		if s.priorities[at].cursor < s.address.nextSeq[at] {
			break
		}
	}
	return skipped, true
}

// skipTakenIn does the work of skipTaken for one priority, and skips at most limit numbers.
func (bl *backlog) skipTakenIn(s *subscription, at, limit int) (skipped int, done bool) {
	a, pr := s.address, &s.priorities[at]
	for ; pr.taken > 0 && pr.cursor < a.nextSeq[at]; skipped++ {
		if skipped >= limit {
			return skipped, false
		}
		mi := bl.store.find(a, pr.cursor)
		if mi != 0 && bl.store.deliveryOf(s, mi) == 0 {
			break
		}
		bl.dropSkipMarker(s, mi)
		pr.cursor++
		pr.taken--
		bl.addresses.markPosition(s)
	}
	return skipped, true
}
