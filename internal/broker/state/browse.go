package state

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
)

const (
	// browseSteps bounds the places of a queue that one Browse looks at: most of them may be empty.
	browseSteps = 4096
	// matchSteps is what a selector costs for each message besides.
	matchSteps = 3
)

// Browser is a browser's question that is ready to be put to a Machine: its selector is decoded.
type Browser struct {
	command.Browse
	fits *selector.Selector // nil: all
}

// NewBrowser makes a question ready. An error is of a selector that this version can't read.
func NewBrowser(q command.Browse) (*Browser, error) {
	b := &Browser{Browse: q}
	if len(q.Filter) == 0 {
		return b, nil
	}
	var err error
	b.fits, err = selector.Decode(q.Filter)
	return b, err
}

// Slice answers a browser. It has a place in each lane, so that it sees also what comes with a higher priority than
// what it has seen. steps is what the answer has cost, 1 up.
func (m *Machine) Slice(b *Browser) (s command.BrowseSlice, steps int) {
	s = command.BrowseSlice{Link: b.Link, Turn: b.Turn, Next: b.After}
	a := m.addresses.byName[b.Queue]
	if a == nil || a.topic && !b.Reads.Existing || b.Incarnation != 0 && a.inc != b.Incarnation {
		return s, 1
	}
	if s.Refusal = checkOwner(a, m.clients.conns[b.Conn]); s.Refusal != nil {
		return s, 1
	}
	l := look{a: a, s: a.queue, most: min(b.Most, command.MaxBrowsed), fits: b.fits}
	if b.Reads.Existing {
		if l.s, s.Refusal = m.addresses.existing(a, &b.Reads, b.Life, m.clients.conns[b.Conn]); s.Refusal != nil ||
			b.Life != 0 && l.s.id != b.Life {
			return s, 1
		}
		s.Life = l.s.id
	}
	s.Incarnation = a.inc
	for at := 0; at < len(a.lanes) && !s.More; at++ {
		place := &s.Next[a.lanes[at]>>laneBits]
		seq := m.look(&l, max(*place+1, firstOf(a.lanes[at])), a.lanes[at])
		*place, s.More = seq-1, seq < a.lanes[at]
	}
	for i := range l.list {
		l.list[i].Overlay = bytes.Clone(l.list[i].Overlay)
	}
	s.Messages = l.list
	return s, l.steps + 1
}

// Browse appends to dst messages of a queue, held ones and those that are still to be delivered included, behind the
// position after (0: from the beginning), in the order in which they are handed out, until it has most of them or has
// looked at so many places that the others have waited long enough: it is one slice [4.7]. next is what the following
// call passes as after; more says that there may be more. ok is false where there is no queue of that name, or it isn't
// inc (0: any). With fits they are those alone that it selects. Overlays are borrowed.
func (m *Machine) Browse(
	dst []command.Browsed, name string, inc command.Incarnation, after uint64, most int, fits *selector.Selector,
) (list []command.Browsed, of command.Incarnation, next uint64, more, ok bool) {
	a := m.addresses.byName[name]
	if a == nil || inc != 0 && a.inc != inc {
		return dst, 0, after, false, false
	}
	next = after
	l := look{a: a, s: a.queue, list: dst, most: most, delayed: true, fits: fits}
	for at := a.laneFrom(after); at < len(a.lanes); at++ {
		from := firstOf(a.lanes[at])
		if after != 0 && after>>laneBits == from>>laneBits {
			from = after + 1
		}
		seq := m.look(&l, from, a.lanes[at])
		if seq > from {
			next = seq - 1
		}
		if seq < a.lanes[at] {
			return l.list, a.inc, next, true, true
		}
	}
	return l.list, a.inc, next, false, true
}

// look is one look at a queue: what it may still find and what it has.
type look struct {
	a     *address
	s     *subscription
	fits  *selector.Selector // nil: all
	list  []command.Browsed
	most  int
	steps int
	// delayed: it sees messages whose time hasn't come, too.
	delayed bool
}

// look goes on from a number to before another of the same lane, and gives the first that it has not looked at. If
// messages can't be paged in it makes no progress, and Trim reports the error.
func (m *Machine) look(l *look, seq, to uint64) (next uint64) {
	if next = seq; m.store.pager.failed != nil {
		return next
	}
	defer catchPageFault(&m.store.pager.failed)
	for ; seq < to && l.most > 0 && l.steps < browseSteps; l.steps++ {
		if !m.store.hasChunk(l.a, seq>>chunkBits) {
			seq = min((seq>>chunkBits+1)<<chunkBits, to)
			continue
		}
		if mi := m.store.find(l.a, seq); mi != 0 {
			if l.s.filter != nil {
				l.steps += matchSteps
			}
			if m.backlog.has(l.s, mi) {
				m.show(l, seq, mi)
			}
		}
		seq++
	}
	return seq
}

// show adds a message to what a look has found, if it fits and has not expired.
func (m *Machine) show(l *look, seq uint64, mi uint32) {
	x := m.browsed(l.s, seq, mi)
	if x.Delayed && !l.delayed {
		return
	}
	if !x.Held && m.store.expired(mi) {
		return // its going is a matter of work
	}
	if l.fits != nil {
		fits := m.store.matches(l.fits, mi, x.Count)
		l.steps += matchSteps + len(m.entry.headBuf)/headPerStep
		if !fits {
			return
		}
	}
	if l.delayed {
		x.Overlay = m.withImportedDeaths(x.Overlay, mi)
		x.Arrived = m.cluster.arrived(m.store.messages.at(mi).birth)
	}
	l.list = append(l.list, x)
	l.most--
}

// withImportedDeaths adds to an overlay without deaths those that a message was sent with. An imported dead letter has
// them there, and operators retry it like any other.
func (m *Machine) withImportedDeaths(overlay []byte, mi uint32) []byte {
	m.entry.headBuf = m.store.head(m.entry.headBuf[:0], mi)
	head := msgcodec.SplitHead(m.entry.headBuf)
	deaths := msgcodec.SectionValue(head.MessageAnnotations).Lookup(annotationDeath)
	if deaths == nil || msgcodec.Encoded(overlay).Lookup(annotationDeath) != nil {
		return overlay
	}
	var history msgcodec.MapBuilder
	history.Encoded(annotationDeath, deaths)
	return msgcodec.MergeOverlay(overlay, history.Bytes())
}

// laneFrom is the index of the lane in which a browser goes on that has come to a position, whoever made that up; 0 for
// one that begins.
func (a *address) laneFrom(position uint64) int {
	if position == 0 {
		return 0
	}
	at, _ := slices.BinarySearchFunc(a.lanes, position, compareLanes)
	return at
}

func (m *Machine) browsed(s *subscription, seq uint64, mi uint32) command.Browsed {
	b := command.Browsed{
		Position: seq, Overlay: m.store.overlayOf(s, mi), Expires: m.cluster.civil.when(m.store.expiresAt(mi)),
	}
	if di := m.store.deliveryOf(s, mi); di != 0 {
		d := m.store.deliveries.at(di)
		b.Count, b.Held, b.Delayed = d.count, d.link != 0, d.flags&deliveryDelayed != 0
	}
	return b
}
