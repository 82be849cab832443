package state

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// filter is a link's selector, and how far it has looked in each lane: what waits below scan doesn't fit, but for
// matched.
type filter struct {
	encoded  []byte
	selector *selector.Selector
	text     string // of a named subscription's, as a client has written it, or empty
	scan     []uint64
	// matched are messages below scan that came back and fit, and old entries besides.
	matched seqHeap
}

// newFilter is nil for an empty one. Errors are of what this version can't read: its home would have to be a newer one.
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

// begin makes the filter look from the beginning.
func (f *filter) begin(a *address) {
	f.scan, f.matched = f.scan[:0], nil
	for _, next := range a.lanes {
		f.scan = append(f.scan, firstOf(next))
	}
}

// lookFrom makes the filter look again at a lane from a number on. What it had found there it will find anew: a loaded
// machine knows of no more.
func (f *filter) lookFrom(at int, from uint64) {
	f.scan[at] = from
	f.matched = slices.DeleteFunc(f.matched, func(seq uint64) bool { return compareLanes(seq, from) == 0 && seq >= from })
	slices.SortFunc(f.matched, byOrder) // which makes it a heap
}

// bytes are the encoded filter, nil of none.
func (f *filter) bytes() []byte {
	if f == nil {
		return nil
	}
	return f.encoded
}

// written is the filter's text, empty if there is no filter.
func (f *filter) written() string {
	if f == nil {
		return ""
	}
	return f.text
}

// headPerStep is how many bytes of a head a selector reads as one step.
const headPerStep = 4096

// fits says that a message that waits may go to l.
func (bl *backlog) fits(s *subscription, l *link, mi uint32) bool {
	if s.slot != 0 && !bl.has(s, mi) {
		return false
	}
	count, outside := uint32(0), false
	if di := bl.store.deliveryOf(s, mi); di != 0 {
		e := bl.store.excluded[di]
		if e.has(l.id) {
			return false
		}
		count, outside = bl.store.deliveries.at(di).count, e.n > 0
	}
	return (outside || bl.isFor(s, l, mi)) && bl.store.matches(l.filter.selector, mi, count)
}

// matched is the lowest message below l's scan that waits and fits.
func (bl *backlog) matched(s *subscription, l *link) (seq uint64, ok bool) {
	f := l.filter
	for {
		if seq, ok = f.matched.top(); !ok {
			return 0, false
		}
		if di := bl.store.givenBack(s, seq, s.purgeGen); di != 0 {
			if e := bl.store.excluded[di]; !e.has(l.id) && (e.n > 0 || bl.isFor(s, l, bl.store.deliveries.at(di).message)) {
				return seq, true
			}
		}
		f.matched.pop() // an old entry
	}
}

// nextMatch is the message that l gets next: the lowest that waits and fits. It looks at about budget messages at most,
// each a step, and goes on behind them the next time.
func (bl *backlog) nextMatch(s *subscription, l *link, budget int) (seq uint64, ok bool, steps int) {
	seq, ok = bl.matched(s, l)
	for at := range l.filter.scan {
		if ok && order(l.filter.scan[at]) >= order(seq) {
			break
		}
		var done bool
		if done, steps = bl.scanLane(s, l, at, &seq, &ok, steps, budget); !done {
			return 0, false, steps
		}
	}
	return seq, ok, steps
}

// scanLane is nextMatch for one lane: seq and ok become the message found there if that comes first. It isn't done if
// the budget is used up.
func (bl *backlog) scanLane(
	s *subscription, l *link, at int, seq *uint64, ok *bool, steps, budget int,
) (done bool, used int) {
	a, scan := s.address, &l.filter.scan[at]
	for before := *scan; ; steps++ {
		if *scan != before {
			bl.links.markAllowance(l)
		}
		if *scan >= a.lanes[at] || *ok && order(*scan) >= order(*seq) {
			return true, steps
		}
		if steps >= budget {
			return false, steps
		}
		n := uint64(1)
		bl.entry.headBuf = bl.entry.headBuf[:0]
		if no := *scan >> chunkBits; !bl.store.hasChunk(a, no) {
			n = min((no+1)<<chunkBits, a.lanes[at]) - *scan
		} else if mi := bl.store.find(a, *scan); mi != 0 && bl.store.waits(s, *scan, mi) && bl.fits(s, l, mi) {
			*seq, *ok = *scan, true
			return true, steps
		} else {
			steps += len(bl.entry.headBuf) / headPerStep
		}
		*scan += n
	}
}

// looksFurther says that l's selector hasn't looked at all that is there.
func (l *link) looksFurther() bool {
	for at, scan := range l.filter.scan {
		if scan < l.sub.address.lanes[at] {
			return true
		}
	}
	return false
}

// offer lets links whose selectors have looked further know of a message that came back.
func (bl *backlog) offer(s *subscription, seq uint64, mi uint32) {
	for _, l := range s.filtered {
		if l.filter.scan[s.address.laneAt(seq)] <= seq || mutant.On(mutant.BackUnseen) {
			continue
		}
		bl.entry.headBuf = bl.entry.headBuf[:0]
		fits := bl.fits(s, l, mi)
		bl.entry.steps += 1 + len(bl.entry.headBuf)/headPerStep
		if fits {
			l.filter.matched.push(seq)
		}
	}
}

// top is the lowest message given back. Old entries, of what links with selectors have taken from among the others, go.
func (bl *backlog) top(s *subscription) (seq uint64, ok bool) {
	for {
		if seq, ok = s.returned.top(); !ok || len(s.returned) == s.count || bl.returns(s, seq) {
			return seq, ok
		}
		s.returned.pop()
	}
}

// returns says that an entry of returned is true.
func (bl *backlog) returns(s *subscription, seq uint64) bool {
	di := bl.store.givenBack(s, seq, s.purgeGen)
	return di != 0 && bl.store.excluded[di].n == 0
}

// putReturned makes a message one of those given back.
func (bl *backlog) putReturned(s *subscription, seq uint64) {
	s.returned.push(seq)
	s.count++
	if s.idle.all {
		bl.noteIdle(s, seq)
	}
	bl.shelveReturned(s, seq)
	if len(s.returned) <= 2*s.count+64 {
		return
	}
	s.returned = slices.DeleteFunc(s.returned, func(seq uint64) bool { return !bl.returns(s, seq) })
	slices.SortFunc(s.returned, byOrder) // which makes it a heap
	s.returned = slices.Compact(s.returned)
}

// skipTaken brings the cursors to messages that wait, or behind all, as far as the first lane with one. It passes over
// as many as budget allows, and says how many, and whether it is there.
func (bl *backlog) skipTaken(s *subscription, budget int) (skipped int, done bool) {
	for at := range s.lanes {
		n, done := bl.skipLane(s, at, budget*passedPerStep-skipped)
		if skipped += n; !done {
			return skipped, false
		}
		if s.lanes[at].cursor < s.address.lanes[at] {
			break
		}
	}
	return skipped, true
}

// skipLane is skipTaken for one lane; most is how many it may pass over.
func (bl *backlog) skipLane(s *subscription, at, most int) (skipped int, done bool) {
	a, ln := s.address, &s.lanes[at]
	for ; ln.taken > 0 && ln.cursor < a.lanes[at]; skipped++ {
		if skipped >= most {
			return skipped, false
		}
		mi := bl.store.find(a, ln.cursor)
		if mi != 0 && bl.store.deliveryOf(s, mi) == 0 {
			break
		}
		bl.passed(s, mi)
		ln.cursor++
		ln.taken--
		bl.addresses.markPosition(s)
	}
	return skipped, true
}

// scanned finds again what has come back below where links with selectors have looked.
func (m *loader) scanned(s *subscription) {
	for _, l := range s.filtered {
		back := func(seq uint64) {
			if seq < l.filter.scan[s.address.laneAt(seq)] && m.backlog.fits(s, l, m.store.find(s.address, seq)) {
				l.filter.matched.push(seq)
			}
		}
		for _, seq := range s.returned {
			back(seq)
		}
		for i := range s.picky {
			back(s.picky[i].seq)
		}
	}
}
