package state

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file serves a search through all stored messages. The view only tells which positions are in use. The caller
// reads their records from disk on its own goroutine, so that a search neither holds up entries nor empties the cache.

// Span is the positions from From up to, but not including, To. They have the same priority.
type Span struct{ From, To uint64 }

// Priority returns a number that is equal for the spans of one priority.
func (s Span) Priority() uint64 { return s.From >> seqnum.CounterBits }

// Searchable is a queue, a topic, a topic's schedule or a history.
type Searchable struct {
	// Name is that of the queue or topic, also for its schedule and its history.
	Name        string
	Incarnation command.Incarnation
	IsHistory   bool
	// History describes the history of Name.
	History HistoryInfo
	// Records is the reader's access, if it is a history.
	Records RecordAccess
	// Messages counts the stored messages, and Spans has a span for each priority that may have some.
	Messages uint64
	Spans    []Span

	// second is the arrival time of a message that was stored when this was listed, and now the same in ms since 1970.
	second uint32
	now    int64
}

// Searchables lists a limited number of them, in no particular order. from is 0, or the next of the previous call.
// next is 0 at the end.
func (v *View) Searchables(reader *Reader, from int) (list []Searchable, next int) {
	const perCall = 256
	slots := v.addresses.bySlot
	if from+perCall < len(slots) {
		next = from + perCall
		slots = slots[:next]
	}
	for _, a := range slots[min(from, len(slots)):] {
		if a == nil || (a.deleting && !v.history.keeps(a)) {
			continue
		}
		x := Searchable{Name: a.name, Incarnation: a.inc, Messages: a.depth}
		if name, ok := command.CutHistory(a.name); ok {
			x.Name, x.IsHistory = name, true
			x.Records = v.RecordAccess(reader, name)
		}
		x.History = v.History(x.Name)
		x.second, x.now = v.cluster.second(), v.cluster.arrived(v.cluster.arrivalNow())
		for _, end := range a.nextSeq {
			if first := a.nextStored(seqnum.FirstOf(end), end); first < end {
				x.Spans = append(x.Spans, Span{first, end})
			}
		}
		list = append(list, x)
	}
	return list, next
}

// Forwards returns a number that changes whenever a stored message goes on to another address. It is not replicated.
func (v *View) Forwards() uint64 { return v.admission.forwards }

// PositionSet holds the position First+i for each bit i of Bits.
type PositionSet struct{ First, Bits uint64 }

// Positions returns the positions at the start of a span that have a message, in ascending order, and the part of
// the span that it has not examined. A deleted address has none.
func (v *View) Positions(inc command.Incarnation, span Span) (sets []PositionSet, rest Span) {
	const perCall = 1024
	a := v.addresses.byInc[inc]
	if a == nil {
		return nil, Span{}
	}
	from := a.nextStored(span.From, span.To)
	for from < span.To && len(sets) < perCall {
		ch := v.store.chunks.At(v.store.chunkAt[chunkKey{a.slot, from >> chunkBits}])
		end := min(ch.seq(0)+chunkSize, span.To)
		sets = append(sets, PositionSet{from, uint64(ch.present) >> placeOf(from) & (1<<(end-from) - 1)})
		from = a.nextStored(end, span.To)
	}
	return sets, Span{from, span.To}
}

// Located describes a stored message as Browse does. A topic's is held or delayed if it is so in all its subscriptions.
type Located struct {
	command.Browsed
	// ListedIn and ListedAs are its incarnation and position for Browse, which lists a schedule with its topic.
	ListedIn command.Incarnation
	ListedAs uint64
	// Subscribers counts the subscriptions that still have a topic's message, and Subscriptions has the first ten
	// names among them.
	Subscribers   int
	Subscriptions []string
	// Prepared is set if a prepared transaction has received it, from a topic through any subscription.
	Prepared bool
	// OnHold is set if it waits for an operator, in a topic for any subscription.
	OnHold bool
	// Unrecorded is set if it is purged or deleted, and a job has yet to add it to the history.
	Unrecorded bool
}

// Locate describes one message. ok is false if it is gone, or is only waiting to be removed.
func (v *View) Locate(inc command.Incarnation, position uint64) (x Located, ok bool) {
	const maxNames = 10
	a := v.addresses.byInc[inc]
	if a == nil || v.store.disk.failed != nil {
		return x, false
	}
	defer catchPageFault(&v.store.disk.failed)
	mi := v.pager.find(a, position)
	if mi == 0 {
		return x, false
	}
	if a.deleting || !v.backlog.has(a.queue, mi) {
		return Located{Unrecorded: v.history.keeps(a)}, false
	}
	scan := browseScan{a: a, s: a.queue, limit: 1, delayed: true}
	scan.records = v.RecordAccess(nil, "") // the search has checked its reader
	v.collect(&scan, position, mi)
	if len(scan.list) > 0 {
		x.Browsed = scan.list[0]
	} else { // it has expired, but its timer has yet to record it or pass it on
		x.Browsed = v.browsed(a.queue, position, mi)
		x.Overlay = bytes.Clone(x.Overlay)
	}
	x.ListedIn, x.ListedAs = v.addresses.countedIn(a).inc, position
	if a.isSchedule {
		x.ListedAs |= scheduledBit
	}
	x.Prepared, x.OnHold = v.isPrepared(a.queue, mi), a.queue.retries.isOnHold(position)
	for _, s := range a.subs {
		if s.deleting || !v.backlog.has(s, mi) {
			continue
		}
		there, isFirst := v.browsed(s, position, mi), x.Subscribers == 0
		x.Held = there.Held && (isFirst || x.Held)
		x.Delayed = there.Delayed && (isFirst || x.Delayed)
		x.Due = max(x.Due, there.Due)
		x.Count = max(x.Count, there.Count)
		x.Prepared = x.Prepared || v.isPrepared(s, mi)
		x.OnHold = x.OnHold || s.retries.isOnHold(position)
		x.Subscribers++
		if s.options.Name != "" && len(x.Subscriptions) < maxNames {
			x.Subscriptions = append(x.Subscriptions, s.options.Name)
		}
	}
	if a.topic && x.Subscribers == 0 && v.IsEmptying(a.name) {
		return Located{Unrecorded: v.history.keeps(a)}, false
	}
	return x, true
}

func (v *View) isPrepared(s *subscription, mi uint32) bool {
	holder, di := v.links.byID[s.id|holdingLinkBit], v.deliveries.of(s, mi)
	return holder != nil && di != 0 && v.deliveries.records.At(di).link == holder.slot
}

// PreparedSend is a message that no address has yet, because its transaction is only prepared.
type PreparedSend struct {
	// User and XID identify the transaction, and Number counts its sends from 1.
	User, XID string
	Number    int
	Address   string
	// Head is a copy of the sections before the body.
	Head []byte
}

// PreparedSends lists a limited number of them, and none at the end. after is zero, or the last of the previous call.
func (v *View) PreparedSends(after PreparedSend) (list []PreparedSend) {
	const perCall, bytesPerCall = 1024, 1 << 20
	copied := 0
	last := &branch{owner: clientKey{principal: after.User}, xid: after.XID}
	for b := range v.branches.waiting.Seek(func(b *branch) bool { return b.Compare(last) >= 0 }) {
		first := 0
		if b.Compare(last) == 0 {
			first = after.Number
		}
		for i := first; i < len(b.sends); i++ {
			send := &b.sends[i]
			head := bytes.Clone(send.Message[:msgcodec.SplitHead(send.Message).Size])
			copied += len(head)
			list = append(list, PreparedSend{
				User: b.owner.principal, XID: b.xid, Number: i + 1, Address: send.Address, Head: head,
			})
			if len(list) == perCall || copied >= bytesPerCall {
				return list
			}
		}
	}
	return list
}

// HeadReader reads the stored records of messages without their bodies. It needs no view, and so may be used on any
// one goroutine.
type HeadReader struct {
	// Group and Get are as for ReadMessage.
	Group uint16
	Get   func(key, dst []byte) (value []byte, ok bool, err error)

	key, value []byte
	last       messageRecord
}

// Read returns the sections before a message's body, and the note that forward.DecodeRecord reads. Both are valid until
// the next call. ok is false if there is no such message.
func (h *HeadReader) Read(inc command.Incarnation, position uint64) (head, note []byte, ok bool, err error) {
	h.key = keys.AppendNumbered(h.key[:0], h.Group, keys.Message, inc, position)
	if h.value, ok, err = h.Get(h.key, h.value[:0]); !ok || err != nil {
		return nil, nil, false, err
	}
	f := newReader(h.value)
	h.last = readMessageRecord(&f)
	return f.Rest(), h.last.note, f.Err() == nil, f.Err()
}

// Last returns the size in bytes of the message that Read has just found in x, and when it arrived there, in ms since
// 1970. That time is exact to the second, or 0 if it is unknown.
func (h *HeadReader) Last(x *Searchable) (size uint32, arrived int64) {
	if h.last.arrival.stored() {
		arrived = x.now - 1000*int64((x.second-h.last.arrival.second())&uint32(arrivalSeconds))
	}
	return h.last.size &^ flagOutdated, arrived
}

// Message is ReadMessage for the reader's store.
func (h *HeadReader) Message(dst []byte, inc command.Incarnation, position uint64) ([]byte, bool, error) {
	return ReadMessage(dst, h.Group, inc, position, h.Get)
}
