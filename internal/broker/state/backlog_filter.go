package state

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/match"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// This file holds selectors, which backlog_scan.go applies, and deals with the gaps that they leave by taking messages
// out of order.
//
// mi and di are the slab indexes of a message and of a delivery, which is a message's state in one subscription. A
// step is the unit in which the work of a log entry is limited, roughly the cost of touching one message.

// filter is the selector of a link or a subscription. For a link it also records how far the selector has
// scanned, so that no message is evaluated twice.
type filter struct {
	encoded  []byte
	selector *selector.Selector // nil for a link that has only a bypass
	text     string             // the selector as the client wrote it; kept only for named subscriptions
	scan     []uint64           // for each priority, the next sequence number to examine
	key      match.Key
	parked   bool // the link is parked, and scan is empty
	// again holds the numbers to examine once more. retries holds the due retries that the scan has passed, and the
	// messages behind them in their groups. The link cannot receive any other message before scan.
	again, retries seqnum.Spans
	// matched takes the place of again below feature level 5. It holds the returned messages before scan that match,
	// and may have stale entries.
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
	return &filter{encoded: bytes.Clone(encoded), selector: s, key: match.KeyOf(s)}, nil
}

// resetScan makes the filter scan from the start of each priority.
func (f *filter) resetScan(a *address) {
	f.scan, f.matched = f.scan[:0], nil
	for _, next := range a.nextSeq {
		f.scan = append(f.scan, seqnum.FirstOf(next))
	}
}

// bytes returns the encoded selector, or nil if f is nil.
func (f *filter) bytes() []byte {
	if f == nil {
		return nil
	}
	return f.encoded
}

// cost returns the bytes that f counts against the memory budget. f may be nil.
func (f *filter) cost() uint64 { return filterCost * uint64(len(f.bytes())) }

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

// openTo reports in ok whether a waiting message belongs to s and l has not settled it as undeliverable-here. count is
// its delivery-count. outside is true if another link has settled it that way, which takes it out of its group.
func (bl *backlog) openTo(s *subscription, l *link, mi uint32) (count uint32, outside, ok bool) {
	if s.ofTopic() && !bl.has(s, mi) {
		return 0, false, false
	}
	di := bl.deliveries.of(s, mi)
	if di == 0 {
		return 0, false, true
	}
	e := bl.deliveries.excluded[di]
	return bl.deliveries.records.At(di).count, e.n > 0, !e.has(l.id)
}

// pushReturned adds a message to s.returned, and to the index of its group.
func (bl *backlog) pushReturned(s *subscription, seq uint64, di uint32) {
	bl.deliveries.setPhase(s, di, bl.deliveries.records.At(di).waitingPhase(exclusions{}))
	bl.pruneStaleLevel4(s)
	bl.indexReturned(s, seq)
}

// skipTaken advances the cursors past the gaps left by messages that were taken out of order. It goes from the
// highest priority down, until one cursor points at a waiting message or all are at the end. It returns its
// cost, which is normally how many numbers it skipped. done is false if the budget of steps ran out first.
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

// skipTakenIn does the work of skipTaken for one priority, and skips at most limit numbers. From feature level 5,
// a series of chunks without messages counts as one.
func (bl *backlog) skipTakenIn(s *subscription, at, limit int) (skipped int, done bool) {
	a, pr := s.address, &s.priorities[at]
	for ; pr.taken > 0 && pr.cursor < a.nextSeq[at]; skipped++ {
		if skipped >= limit {
			return skipped, false
		}
		delivered := bl.deliveries.exists(s, pr.cursor)
		if !delivered && bl.store.exists(a, pr.cursor) {
			break
		}
		if delivered && s.ofTopic() && !s.returned.Has(pr.cursor) && !s.delayed.Has(pr.cursor) {
			bl.dropSkipMarker(s, bl.pager.find(a, pr.cursor))
			skipped += bl.cluster.readSteps() * passedPerStep
		}
		next := pr.cursor + 1
		if bl.cluster.has(command.ScansSkipGaps) {
			next = a.nextStored(next, a.nextSeq[at])
		}
		pr.taken -= next - pr.cursor
		pr.cursor = next
		bl.subscriptions.markPosition(s)
	}
	return skipped, true
}
