package state

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/match"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// This file lists messages without consuming them: Slice for clients' queue browsers, and Browse for the admin API.
// Both read the local replica between log entries, so each call does a limited amount of work, counted in steps. A
// position is a message's sequence number. An incarnation is the ID of an address from its creation to its
// deletion. An overlay holds annotations that are merged over a message's own when it is delivered. mi is the slab
// index of a message, and 0 means none.

const (
	// browseSteps limits the work of one call. Examining one sequence number costs a step. A limit on the
	// messages alone would not do, because most numbers may be unused.
	browseSteps = 4096
	// matchSteps is the extra cost of evaluating a selector on one message.
	matchSteps = 3
)

// Browser is a queue browser's request with its selector decoded, ready for View.Slice.
type Browser struct {
	command.Browse
	match *selector.Selector // nil matches all messages
}

// NewBrowser decodes a request's selector. It returns an error if this version cannot read the encoding.
func NewBrowser(q command.Browse) (*Browser, error) {
	b := &Browser{Browse: q}
	if len(q.Filter) == 0 {
		return b, nil
	}
	var err error
	b.match, err = selector.Decode(q.Filter)
	return b, err
}

// Slice returns the next messages for a queue browser. The browser has a position in each priority, so it also
// sees messages that arrive with a higher priority than those it has passed. The result has Incarnation 0 if
// the queue or subscription is gone or the request is refused. steps is the cost of the call, and at least 1.
func (m *View) Slice(b *Browser) (s command.BrowseSlice, steps int) {
	s = command.BrowseSlice{Link: b.Link, Sequence: b.Sequence, Next: b.After}
	a := m.addresses.byName[b.Queue]
	if a != nil && b.Reads.Existing {
		if q := m.addresses.queueUnder(a, &b.Reads, m.clients.conns[b.Conn], command.PermBrowse); q != nil {
			a = q
		}
	}
	if a == nil || a.topic && !b.Reads.Existing || b.Incarnation != 0 && a.inc != b.Incarnation {
		return s, 1
	}
	if s.Refusal = checkOwner(a, m.clients.conns[b.Conn]); s.Refusal != nil {
		return s, 1
	}
	scan := browseScan{a: a, s: a.queue, limit: min(b.Limit, command.MaxBrowsed), match: b.match}
	if b.Reads.Existing {
		if scan.s, s.Refusal = m.addresses.findExisting(a, &b.Reads, b.SubscriptionID,
			m.clients.conns[b.Conn]); s.Refusal != nil ||
			b.SubscriptionID != 0 && scan.s.id != b.SubscriptionID {
			return s, 1
		}
		s.SubscriptionID = scan.s.id
	}
	s.Incarnation = a.inc
	for at := 0; at < len(a.nextSeq) && !s.More; at++ {
		place := &s.Next[a.nextSeq[at]>>seqnum.CounterBits]
		seq := m.scanRange(&scan, max(*place+1, seqnum.FirstOf(a.nextSeq[at])), a.nextSeq[at])
		*place, s.More = seq-1, seq < a.nextSeq[at]
	}
	s.Messages = scan.list
	return s, scan.steps + 1
}

// Browse appends a queue's messages to dst in delivery order, including held and delayed ones. It lists the
// messages that follow the position given as after, or all if that is 0. It stops at limit messages, or after a
// fixed amount of work, because no entry can be applied while it runs. If match is not nil, only matching
// messages are listed.
//
// next is the value of after for the next call, and more is true if there may be further messages. ok is false
// if the queue does not exist, or if inc is not 0 and is not its incarnation.
func (m *View) Browse(
	dst []command.Browsed, name string, inc command.Incarnation, after uint64, limit int, match *selector.Selector,
) (list []command.Browsed, incarnation command.Incarnation, next uint64, more, ok bool) {
	a := m.addresses.byName[name]
	if a == nil || inc != 0 && a.inc != inc {
		return dst, 0, after, false, false
	}
	next = after
	scan := browseScan{a: a, s: a.queue, list: dst, limit: limit, delayed: true, match: match}
	for at := a.resumeIndex(after); at < len(a.nextSeq); at++ {
		from := seqnum.FirstOf(a.nextSeq[at])
		if after != 0 && after>>seqnum.CounterBits == from>>seqnum.CounterBits {
			from = after + 1
		}
		seq := m.scanRange(&scan, from, a.nextSeq[at])
		if seq > from {
			next = seq - 1
		}
		if seq < a.nextSeq[at] {
			return scan.list, a.inc, next, true, true
		}
	}
	return scan.list, a.inc, next, false, true
}

// browseScan holds the parameters and the results of one call of Slice or Browse.
type browseScan struct {
	a     *address
	s     *subscription
	match *selector.Selector // nil matches all messages
	list  []command.Browsed
	limit int
	steps int
	// delayed is true for the admin API. It includes the messages that are not due yet, and adds arrival times,
	// itineraries and imported deaths to the results.
	delayed bool
}

// scanRange examines the sequence numbers in [seq, to), which have the same priority, and returns the first one
// that it has not examined. If messages cannot be read from disk, it makes no progress, and the next call of
// Trim reports the error.
func (m *View) scanRange(scan *browseScan, seq, to uint64) (next uint64) {
	next = seq
	if m.store.pager.failed != nil {
		return next
	}
	defer catchPageFault(&m.store.pager.failed)
	var key match.Key
	if scan.match != nil && scan.a.indexed() {
		key = match.KeyOf(scan.match)
	}
	for ; seq < to && scan.limit > 0 && scan.steps < browseSteps; scan.steps++ {
		if candidate, steps := scan.a.nextCandidate(key, seq, to); candidate > seq {
			seq = candidate
			scan.steps += steps
			continue
		}
		if mi := m.store.find(scan.a, seq); mi != 0 {
			if scan.s.filter != nil {
				scan.steps += matchSteps
			}
			if m.backlog.has(scan.s, mi) {
				m.collect(scan, seq, mi)
			}
		}
		seq++
	}
	return seq
}

// collect adds a message to the scan's results if it matches and has not expired.
func (m *View) collect(scan *browseScan, seq uint64, mi uint32) {
	x := m.browsed(scan.s, seq, mi)
	if x.Delayed && !scan.delayed {
		return
	}
	if !x.Held && m.store.expired(mi) {
		return // its timer will remove it
	}
	if scan.match != nil {
		fits := m.store.matches(scan.match, mi, x.Count)
		scan.steps += matchSteps + len(m.entry.headBuf)/headPerStep
		if !fits {
			return
		}
	}
	if scan.delayed {
		x.Overlay = m.withImportedDeaths(x.Overlay, mi)
		x.Overlay = m.duplicates.withItinerary(x.Overlay, scan.s, mi)
		x.Arrived = m.cluster.arrived(m.store.messages.At(mi).arrival)
	}
	x.Overlay = bytes.Clone(x.Overlay)
	scan.list = append(scan.list, x)
	scan.limit--
}

// withImportedDeaths returns the overlay with the deaths from the message's own annotations added, unless the
// overlay already has deaths. A death records which queue a message left and why. An imported dead letter
// carries its deaths in its own annotations, and operators need them to send it back to that queue.
func (m *View) withImportedDeaths(overlay []byte, mi uint32) []byte {
	m.entry.headBuf = m.store.head(m.entry.headBuf[:0], mi)
	head := msgcodec.SplitHead(m.entry.headBuf)
	deaths := msgcodec.SectionValue(head.MessageAnnotations).Lookup(forward.DeathAnnotation)
	if deaths == nil || msgcodec.Encoded(overlay).Lookup(forward.DeathAnnotation) != nil {
		return overlay
	}
	var added msgcodec.MapBuilder
	added.Encoded(forward.DeathAnnotation, deaths)
	return msgcodec.MergeOverlay(overlay, added.Bytes())
}

// resumeIndex returns the index of the priority in which a scan continues after position. position may be any
// number, and 0 means the beginning.
func (a *address) resumeIndex(position uint64) int {
	if position == 0 {
		return 0
	}
	at, _ := slices.BinarySearchFunc(a.nextSeq, position, seqnum.ComparePriority)
	return at
}

// browsed describes one message of s.
func (m *View) browsed(s *subscription, seq uint64, mi uint32) command.Browsed {
	b := command.Browsed{
		Position: seq, Overlay: m.store.overlayOf(s, mi), Expires: m.cluster.wall.toWall(m.store.expiresAt(mi)),
		Size: m.store.messages.At(mi).size & sizeMask,
	}
	if di := m.store.deliveryOf(s, mi); di != 0 {
		d := m.store.deliveries.At(di)
		b.Count = d.count
		b.Held = d.link != 0
		b.Delayed = d.flags&deliveryDelayed != 0
	}
	if m.store.scheduled(s, mi) {
		b.Due = m.cluster.wall.toWall(m.store.lifetimeOf(mi).due)
	}
	return b
}
