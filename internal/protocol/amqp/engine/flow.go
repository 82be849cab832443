package engine

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// lowWindow is the size below which a growing window causes the event WindowOpened.
const lowWindow = 1024

// maxCredit limits the credit that we grant, so that delivery-counts can still be compared as serial numbers
// (RFC 1982).
const maxCredit = 1<<31 - 1

// SetCredit sets a receiver's credit to n, and sends a Flow. n replaces the earlier credit and includes
// deliveries in flight; to add k, pass Credit() + k. With drain, the sender must use up the credit or return
// it, which the event Drained reports. Without drain, any drain in progress is cancelled.
func (l *Link) SetCredit(n uint32, drain bool) error {
	switch {
	case l.role != amqp.RoleReceiver:
		return ErrRole
	case l.session.endStarted():
		return ErrEnded
	case !l.attachOut:
		return ErrNotAttached
	case l.detachStarted():
		return ErrDetached
	}
	l.revoked = n == 0 && (l.revoked || l.credit > 0)
	l.credit = min(n, maxCredit)
	l.tolerated = max(l.tolerated, l.credit)
	l.drain, l.drainCredit = drain, l.credit
	l.sendFlow(drain)
	return nil
}

// Announce sends a Flow with the given properties, and changes no credit. It does nothing unless the link is attached.
func (l *Link) Announce(properties ...message.Pair) {
	if l.attachOut && !l.detachStarted() && !l.session.endStarted() {
		l.sendFlow(false, properties...)
	}
}

// Draining reports whether the receiver has requested a drain that has not been answered yet.
func (l *Link) Draining() bool { return l.role == amqp.RoleSender && l.drain }

// Drained completes the drain that the receiver requested from this sender. Once the queued deliveries are
// sent, a Flow with the given properties returns the remaining credit. It does nothing if no drain is pending.
func (l *Link) Drained(properties ...message.Pair) {
	if l.role != amqp.RoleSender || !l.drain || l.detachStarted() || !l.attachOut {
		return
	}
	l.drainDone = true
	l.drainProperties = properties
	l.finishDrain()
}

// finishDrain answers a completed drain, unless queued deliveries still have credit to be sent.
func (l *Link) finishDrain() {
	canSendMore := l.waiting > 0 && l.credit > 0
	if !l.drainDone || l.sending != nil || canSendMore {
		return
	}
	l.deliveryCount += l.credit
	l.credit = 0
	l.sendFlow(true)
	l.drain, l.drainDone = false, false
}

// sendFlow sends a Flow with the state of the link and its session.
func (l *Link) sendFlow(drain bool, properties ...message.Pair) {
	f := l.session.flow()
	f.Handle = message.Some(l.handle)
	if l.role == amqp.RoleSender || l.attachIn != nil {
		f.DeliveryCount = message.Some(l.deliveryCount)
	}
	f.LinkCredit = message.Some(l.credit)
	f.Drain = drain
	f.Properties = properties
	if drain {
		f.Properties = l.drainProperties
	}
	l.session.conn.append(l.session.channel, f)
}

// flow returns the connection's scratch Flow, filled with the session's fields.
func (s *Session) flow() *amqp.Flow {
	f := &s.conn.frame.flow
	*f = amqp.Flow{IncomingWindow: s.window, NextOutgoingID: s.nextOutgoingID, OutgoingWindow: outgoingWindow}
	if s.beginIn != nil {
		f.NextIncomingID = message.Some(s.nextIncomingID)
	}
	return f
}

// peerFlow handles the peer's Flow. It updates the session's window, and then the link's credit.
func (s *Session) peerFlow(p *amqp.Flow) {
	inFlight := s.nextOutgoingID - p.NextIncomingID.Or(s.initialID)
	if int32(inFlight) < 0 {
		s.fail(amqp.ErrCondInvalidField, "next-incoming-id is ahead of the transfers sent")
		return
	}
	before := s.Window()
	s.peerWindow = p.IncomingWindow - min(p.IncomingWindow, inFlight)
	if before < lowWindow && s.Window() > before {
		s.conn.emit(WindowOpened).Session = s
	}
	s.nextIncomingID = p.NextOutgoingID
	if !p.Handle.Set {
		if p.Echo && s.ready() {
			s.conn.append(s.channel, s.flow())
		}
		s.wake()
		return
	}
	l := s.byPeer[p.Handle.V]
	if l == nil {
		s.fail(amqp.ErrCondUnattachedHandle, "flow on a handle that is not attached")
		return
	}
	if !l.detachOut {
		if l.role == amqp.RoleSender {
			l.receiverFlow(p)
		} else {
			l.senderFlow(p)
		}
	}
	s.wake()
}

// receiverFlow handles a Flow from the receiver. Our credit is its link-credit minus the deliveries that it has
// not seen yet (2.6.7).
func (l *Link) receiverFlow(p *amqp.Flow) {
	if l.laterFlows == 0 {
		l.earlierCredit = l.credit
	}
	l.laterFlows++
	if p.LinkCredit.Set {
		inFlight := l.deliveryCount - p.DeliveryCount.Or(l.initialCount)
		if int32(inFlight) < 0 { // its delivery-count is ahead of ours; treat it as equal
			inFlight = 0
		}
		l.credit = p.LinkCredit.V - min(p.LinkCredit.V, inFlight)
	}
	l.drain, l.drainDone = p.Drain, false
	l.unpark()
	if p.Echo && !p.Drain && l.attachOut && l.session.ready() {
		l.sendFlow(false) // never set drain before the drain is complete: go-amqp takes that as its end
	}
	ev := l.session.conn.emit(Credit)
	ev.Session = l.session
	ev.Link = l
	ev.credit = l.credit
	ev.Drain = p.Drain
	ev.Echo = p.Echo
	ev.Properties = message.CloneMap(p.Properties)
}

// senderFlow handles a Flow from the sender, which returns credit by advancing its delivery-count.
func (l *Link) senderFlow(p *amqp.Flow) {
	if p.DeliveryCount.Set {
		if given := p.DeliveryCount.V - l.deliveryCount; int32(given) > 0 {
			l.deliveryCount += given
			l.credit -= min(l.credit, given)
			l.tolerated -= min(l.tolerated, given)
		}
	}
	kind := SenderFlow
	if l.drain && l.credit == 0 && (p.Drain || l.drainCredit > 0) {
		l.drain = false
		kind = Drained
	}
	if p.Echo && l.attachOut && l.session.ready() {
		l.sendFlow(l.drain)
	}
	ev := l.session.conn.emit(kind)
	ev.Session = l.session
	ev.Link = l
	ev.Echo = p.Echo
	ev.Available = p.Available.V
	ev.Properties = message.CloneMap(p.Properties)
}
