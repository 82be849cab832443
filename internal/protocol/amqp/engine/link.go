package engine

import (
	"github.com/oncemq/oncemq/internal/buffer"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Link is one attachment of an AMQP link. Another Attach with the same name, whether after a Detach or to steal
// the link, creates a new Link.
type Link struct {
	// Data is for the caller's use.
	Data any

	session            *Session
	name               string
	role               amqp.Role
	local              bool
	handle, peerHandle uint32

	// The fields ending in In record what the peer has sent, and those ending in Out what we have queued.
	// closed is set if either Detach closed the link. detachEmitted is set once the event LinkDetached has been
	// emitted.
	attachIn              *amqp.Attach
	attachOut             bool
	detachIn, detachOut   bool
	closed, detachEmitted bool
	hasTerminus           bool // our Attach had a terminus that the peer must echo to accept the link
	mode                  amqp.SenderSettleMode
	settleSecond          bool

	// deliveryCount is the sender's delivery-count or, at a receiver, the last known value of it (2.6.7).
	// credit is what remains of the receiver's grant. A queued delivery uses its credit only when it starts.
	deliveryCount, credit uint32
	drain                 bool // a drain has been requested and not answered

	// These fields are for senders. waiting counts the deliveries that have not started. parked holds those of
	// them whose credit the receiver has withdrawn.
	initialCount    uint32
	maxSend         uint64
	waiting         int
	parked          []*Delivery
	sending         *Delivery   // the delivery that has started but is not fully sent
	drainDone       bool        // Drained was called, but queued deliveries must go first
	drainProperties message.Map // as given to Drained
	// laterFlows counts the Credit events that Conn.Next has not returned yet. earlierCredit is the credit before them.
	laterFlows, earlierCredit uint32

	// These fields are for receivers. tolerated is how many more deliveries we accept from the peer. It can
	// exceed credit, because the peer may have used credit before it learned that we withdrew it.
	tolerated   uint32
	revoked     bool // the credit was withdrawn, and no delivery has arrived since
	drainCredit uint32
	maxReceive  uint64
	partial     *Delivery
	buf         buffer.Assembly // the payload of partial so far
	tags        tagSet
	lastState   amqp.DeliveryState

	first, last *Delivery // the unsettled deliveries, in the order of their IDs
	unsettled   int
	forgotten   []uint32 // IDs of the deliveries that our Detach dropped, kept until the peer's Detach
}

// Session returns the link's session.
func (l *Link) Session() *Session { return l.session }

// Name returns the link's name.
func (l *Link) Name() string { return l.name }

// Role returns the role of our end.
func (l *Link) Role() amqp.Role { return l.role }

// Local reports whether this end attached first.
func (l *Link) Local() bool { return l.local }

// Attached reports whether both ends have sent Attach and neither has sent Detach.
func (l *Link) Attached() bool {
	return l.attachIn != nil && l.attachOut && !l.detachIn && !l.detachOut && !l.session.endStarted()
}

// Detached reports whether both ends have sent Detach, or the session has ended.
func (l *Link) Detached() bool { return (l.detachIn && l.detachOut) || l.session.endStarted() }

// Remote returns the peer's Attach, or nil if it has not arrived.
func (l *Link) Remote() *amqp.Attach { return l.attachIn }

// Credit returns, for a sender, how many more deliveries Send accepts now. For a receiver, it returns the
// granted credit that the peer has not used. It is 0 once the link is detached or its session has ended.
func (l *Link) Credit() uint32 {
	if l.detachStarted() {
		return 0
	}
	if l.role == amqp.RoleSender {
		return l.credit - min(l.credit, uint32(l.waiting))
	}
	return l.credit
}

// CreditAtEvent is like Credit, but leaves out credit from Flows that follow the current event. Input applies all its
// frames before the caller sees the first event, so Credit cannot tell what a receiver had granted at that point.
func (l *Link) CreditAtEvent() uint32 {
	if l.laterFlows == 0 {
		return l.Credit()
	}
	return min(l.Credit(), l.earlierCredit-min(l.earlierCredit, uint32(l.waiting)))
}

// Unsettled returns the number of the link's unsettled deliveries.
func (l *Link) Unsettled() int { return l.unsettled }

// EachUnsettled calls f for the link's unsettled deliveries in the order of their IDs, until f returns false. f
// may settle the delivery that it is given.
func (l *Link) EachUnsettled(f func(*Delivery) bool) {
	for d := l.first; d != nil; {
		next := d.next
		if !f(d) {
			return
		}
		d = next
	}
}

// Forget drops the link's unsettled deliveries without telling the peer, so that later dispositions are
// ignored. It is for a link that was detached but not closed, and that will not be resumed.
func (l *Link) Forget() {
	for l.first != nil {
		l.unlist(l.first)
	}
	l.session.removeIfUnused(l)
}

// Partial reports whether a delivery has arrived only in part, and returns its state so far. A coordinator must
// not discharge a transaction that has such a delivery (4.4.3; checklist 97).
func (l *Link) Partial() (state amqp.DeliveryState, ok bool) {
	if l.partial == nil {
		return nil, false
	}
	return l.partial.State, true
}

// detachStarted reports whether either end has sent Detach or ended the session, so that nothing more can be
// sent on the link.
func (l *Link) detachStarted() bool { return l.detachIn || l.detachOut || l.session.endStarted() }

// table returns the session's table of unsettled deliveries for the link's direction.
func (l *Link) table() map[uint32]*Delivery {
	s := l.session
	t := &s.received
	if l.role == amqp.RoleSender {
		t = &s.sent
	}
	if *t == nil {
		*t = make(map[uint32]*Delivery)
	}
	return *t
}

// list adds d, the link's newest delivery, to the unsettled ones.
func (l *Link) list(d *Delivery) {
	l.table()[d.ID] = d
	d.listed = true
	d.prev = l.last
	if l.last == nil {
		l.first = d
	} else {
		l.last.next = d
	}
	l.last = d
	l.unsettled++
}

// unlist removes d from the unsettled deliveries.
func (l *Link) unlist(d *Delivery) {
	delete(l.table(), d.ID)
	if l.role == amqp.RoleReceiver {
		delete(l.tags, d.tag)
	}
	d.listed = false
	if d.prev == nil {
		l.first = d.next
	} else {
		d.prev.next = d.next
	}
	if d.next == nil {
		l.last = d.prev
	} else {
		d.next.prev = d.prev
	}
	d.prev, d.next = nil, nil
	l.unsettled--
}

// settle marks an unsettled delivery as settled, and forgets it.
func (l *Link) settle(d *Delivery) {
	d.Settled = true
	l.unlist(d)
	if l.unsettled == 0 && l.detachIn && l.detachOut {
		l.session.removeIfUnused(l)
	}
}

// fail closes the link because the peer has violated the protocol.
func (l *Link) fail(condition message.Symbol, what string) {
	err := &Error{Scope: ScopeLink, AMQP: amqp.Error{Condition: condition, Description: what}}
	left := l.toBeForgotten(true)
	l.sendDetach(true, &err.AMQP)
	l.emitDetached(err, true, left)
}

// toBeForgotten returns the unsettled deliveries that a Detach is about to drop, which it does only if closed
// is set.
func (l *Link) toBeForgotten(closed bool) (ds []*Delivery) {
	if closed && l.unsettled > 0 {
		ds = make([]*Delivery, 0, l.unsettled)
		for d := l.first; d != nil; d = d.next {
			ds = append(ds, d)
		}
	}
	return ds
}

// emitDetached emits the event LinkDetached, at most once.
func (l *Link) emitDetached(err *Error, closed bool, left []*Delivery) {
	if l.detachEmitted {
		return
	}
	l.detachEmitted = true
	ev := l.session.conn.emit(LinkDetached)
	ev.Session = l.session
	ev.Link = l
	ev.Err = err
	ev.Closed = closed
	ev.Deliveries = left
}
