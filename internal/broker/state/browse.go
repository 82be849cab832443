package state

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/match"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// This file lists messages without consuming them: Slice for clients' queue browsers, and List for the admin API.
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
func (v *View) Slice(b *Browser) (s command.BrowseSlice, steps int) {
	s = command.BrowseSlice{Link: b.Link, Sequence: b.Sequence, Next: b.After, Request: b.Request}
	if b.Request != 0 {
		s.Address = &command.AddressInfo{}
		if c := v.clients.conns[b.Conn]; c != nil {
			s.Address, steps = v.catalog.describeAddress(b.Queue, c)
		}
		return s, steps + 1
	}
	a := v.addresses.byName[b.Queue]
	if a != nil && b.Reads.Existing {
		if q := v.subscriptions.queueUnder(a, &b.Reads, v.clients.conns[b.Conn], command.PermBrowse); q != nil {
			a = q
		}
	} else if a != nil && !a.topic {
		a, s.Refusal = v.addresses.boundQueue(a, v.clients.conns[b.Conn], command.PermBrowse)
		if s.Refusal != nil {
			return s, 1
		}
	}
	if a == nil {
		return s, 1
	}
	lacksSubscription := a.topic && !b.Reads.Existing
	replaced := b.Incarnation != 0 && a.inc != b.Incarnation
	if lacksSubscription || replaced {
		return s, 1
	}
	if s.Refusal = checkOwner(a, v.clients.conns[b.Conn]); s.Refusal != nil {
		return s, 1
	}
	scan := browseScan{a: a, s: a.queue, limit: min(b.Limit, command.MaxBrowsed), match: b.match}
	if b.Reads.Existing {
		scan.s, s.Refusal = v.subscriptions.findExisting(a, &b.Reads, b.SubscriptionID, v.clients.conns[b.Conn])
		if s.Refusal != nil || (b.SubscriptionID != 0 && scan.s.id != b.SubscriptionID) {
			return s, 1
		}
		s.SubscriptionID = scan.s.id
	}
	s.Incarnation = a.inc
	for at := 0; at < len(a.nextSeq) && !s.More; at++ {
		place := &s.Next[a.nextSeq[at]>>seqnum.CounterBits]
		seq := v.scanRange(&scan, max(*place+1, seqnum.FirstOf(a.nextSeq[at])), a.nextSeq[at])
		*place, s.More = seq-1, seq < a.nextSeq[at]
	}
	s.Messages = scan.list
	return s, scan.steps + 1
}

// BrowseQuery selects messages for the admin API.
type BrowseQuery struct {
	// Name is that of a queue, topic or history. Incarnation is the expected one, or 0 to accept any.
	Name        string
	Incarnation command.Incarnation
	// After is the position after which the list starts, or 0 for the beginning. Limit is a number of messages.
	After uint64
	Limit int
	// Match is nil to select all messages, and Reader is nil to read all records.
	Match  *selector.Selector
	Reader *Reader
	// Subscription, unless it is 0, selects those of a topic's messages that the subscription with this ID has.
	Subscription uint64
	// Period applies only to a history.
	Period Period
	// OnlySchedule selects the messages that a topic has yet to publish.
	OnlySchedule bool
	// Stopped is for a state that will apply no more entries. The list then includes expired messages, which no timer
	// will pass on, and the annotations that a subscription's consumers have added.
	Stopped bool
}

// BrowseResult answers a BrowseQuery. It belongs to the caller.
type BrowseResult struct {
	Messages    []command.Browsed
	Incarnation command.Incarnation
	// Next is the After of the next query, and More is true if there may be further messages.
	Next uint64
	More bool
	// Hidden is true if records were passed over that the reader may not read, whether or not they match.
	Hidden bool
}

// Browse is List for a reader who may see everything. It appends the messages to dst.
func (v *View) Browse(
	dst []command.Browsed, name string, inc command.Incarnation, after uint64, limit int, match *selector.Selector,
) (list []command.Browsed, incarnation command.Incarnation, next uint64, more, ok bool) {
	r, ok := v.List(dst, BrowseQuery{Name: name, Incarnation: inc, After: after, Limit: limit, Match: match})
	return r.Messages, r.Incarnation, r.Next, r.More, ok
}

// List appends messages to dst in delivery order, including held and delayed ones. It also stops after a fixed amount
// of work, because no entry can be applied while it runs. ok is false if the address, its incarnation or the
// subscription does not exist.
func (v *View) List(dst []command.Browsed, q BrowseQuery) (r BrowseResult, ok bool) {
	r = BrowseResult{Messages: dst, Next: q.After}
	if v.addresses.isEmptyHistory(q.Name) {
		r.Incarnation = max(q.Incarnation, 1) // no address has the incarnation 1
		return r, true
	}
	a := v.addresses.readable(q.Name)
	if a == nil || (q.Incarnation != 0 && a.inc != q.Incarnation) {
		return r, false
	}
	scan := browseScan{a: a, s: a.queue, list: dst, limit: q.Limit, delayed: true, match: q.Match, period: q.Period}
	scan.expired = q.Stopped && a.history == nil
	switch {
	case q.Subscription != 0:
		s := v.subscriptions.byID[q.Subscription]
		if s == nil || s.unreachable() || s.address != a {
			return r, false
		}
		scan.public = !q.Stopped
		r.Next, r.More = v.scanAfter(&scan, s, a.resumeIndex(q.After), q.After)
	case q.OnlySchedule:
		if a.schedule != nil {
			r.Next, r.More = v.scanSchedule(&scan, a, q.After)
		}
	case a.history != nil:
		scan.records = v.RecordAccess(q.Reader, a.history.origin)
		r.Next, r.More = v.scanHistory(&scan, q.After)
	default:
		r.Next, r.More = v.scanAddress(&scan, a, q.After)
	}
	r.Messages = scan.list
	r.Incarnation = a.inc
	r.Hidden = scan.hidden
	return r, true
}

// NextPositions returns the positions that the next messages of a queue would get, one for each priority that it has
// had. The caller owns the result.
func (v *View) NextPositions(name string) []uint64 {
	if a := v.addresses.readable(name); a != nil {
		return slices.Clone(a.nextSeq)
	}
	return nil
}

// CameBefore reports whether a position had been given out when NextPositions returned next.
func CameBefore(position uint64, next []uint64) bool {
	return slices.ContainsFunc(next, func(n uint64) bool { return seqnum.FirstOf(n) <= position && position < n })
}

// scanAddress is scanAfter for the schedule of a, if it has one, and then for its other messages.
func (v *View) scanAddress(scan *browseScan, a *address, after uint64) (next uint64, more bool) {
	next = after
	if a.schedule != nil && (after == 0 || isScheduled(after)) {
		if next, more = v.scanSchedule(scan, a, after); more {
			return next, true
		}
	}
	if isScheduled(after) {
		after = 0
	}
	last, more := v.scanAfter(scan, a.queue, a.resumeIndex(after), after)
	return cmp.Or(last, next), more
}

// scanAfter scans the messages of s that follow a position, from the priority with the index at. It returns the last
// position that it has examined, or else after.
func (v *View) scanAfter(scan *browseScan, s *subscription, at int, after uint64) (next uint64, more bool) {
	a := s.address
	scan.a, scan.s = a, s
	next = after
	for ; at < len(a.nextSeq); at++ {
		from := seqnum.FirstOf(a.nextSeq[at])
		if after != 0 && after>>seqnum.CounterBits == from>>seqnum.CounterBits {
			from = after + 1
		}
		seq := v.scanRange(scan, from, a.nextSeq[at])
		if seq > from {
			next = seq - 1
		}
		if seq < a.nextSeq[at] {
			return next, true
		}
	}
	return next, false
}

// browseScan holds the parameters and the results of one call of Slice or List.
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
	expired bool // includes the messages that only wait for their timer
	public  bool // leaves out what a subscription's consumers have added, which is private to them
	// These are only for a history. hidden is BrowseResult.Hidden.
	records RecordAccess
	period  Period
	hidden  bool
}

// scanRange examines the sequence numbers in [seq, to), which have the same priority, and returns the first one
// that it has not examined. If messages cannot be read from disk, it makes no progress, and the next call of
// Trim reports the error.
func (v *View) scanRange(scan *browseScan, seq, to uint64) (next uint64) {
	next = seq
	if v.store.disk.failed != nil {
		return next
	}
	defer catchPageFault(&v.store.disk.failed)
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
		if mi := v.pager.find(scan.a, seq); mi != 0 {
			if scan.s.filter != nil {
				scan.steps += matchSteps
			}
			if v.backlog.has(scan.s, mi) {
				v.collect(scan, seq, mi)
			}
		}
		seq++
	}
	return seq
}

// collect adds a message to the scan's results if it matches and has not expired.
func (v *View) collect(scan *browseScan, seq uint64, mi uint32) {
	x := v.browsed(scan.s, seq, mi)
	if x.Delayed && !scan.delayed {
		return
	}
	if !x.Held && !scan.expired && v.deliveries.expired(scan.s, mi) {
		return // its timer will remove it
	}
	if scan.a.history != nil {
		scan.steps += matchSteps
		record := v.store.recordOf(mi)
		if !scan.records.Allows(&record) {
			scan.hidden = true
			return
		}
		if !scan.period.includes(record.Time) {
			return
		}
	}
	if scan.match != nil {
		fits := v.store.matches(scan.match, mi, x.Count)
		scan.steps += matchSteps + len(v.entry.headBuf)/headPerStep
		if !fits {
			return
		}
	}
	if scan.delayed {
		s := scan.s
		if scan.public {
			s = scan.a.queue
		}
		x.Overlay = v.withImportedDeaths(v.deliveries.overlayOf(s, mi), mi)
		x.Overlay = v.duplicates.withItinerary(x.Overlay, s, mi)
		x.Arrived = v.cluster.arrived(v.store.messages.At(mi).arrival)
	}
	if scan.a.history != nil {
		record := v.store.recordOf(mi)
		x.Overlay = record.Overlay(x.Overlay)
	}
	x.Overlay = bytes.Clone(x.Overlay)
	scan.list = append(scan.list, x)
	scan.limit--
}

// withImportedDeaths returns the overlay with the deaths from the message's own annotations added, unless the
// overlay already has deaths. A death records which queue a message left and why. An imported dead letter
// carries its deaths in its own annotations, and operators need them to send it back to that queue.
func (v *View) withImportedDeaths(overlay []byte, mi uint32) []byte {
	v.entry.headBuf = v.store.head(v.entry.headBuf[:0], mi)
	head := msgcodec.SplitHead(v.entry.headBuf)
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
func (v *View) browsed(s *subscription, seq uint64, mi uint32) command.Browsed {
	b := command.Browsed{
		Position: seq, Overlay: v.deliveries.overlayOf(s, mi), Expires: v.cluster.wall.toWall(v.store.expiresAt(mi)),
		Size: v.store.messages.At(mi).size & sizeMask,
	}
	if di := v.deliveries.of(s, mi); di != 0 {
		d := v.deliveries.records.At(di)
		b.Count = d.count
		b.Held = d.link != 0
		b.Delayed = d.phase.isSetAside()
		if d.wasHeld() {
			b.Expires = 0
		}
	}
	if s.haltedGroups() > 0 {
		b.GroupLocked = s.groups.byID[v.store.groupCode(mi)>>1].isHalted()
	}
	if v.deliveries.scheduled(s, mi) {
		b.Delayed = true
		b.Due = v.cluster.wall.toWall(v.store.lifetimeOf(mi).due)
	}
	return b
}
