package engine

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Session is one end of an AMQP session.
type Session struct {
	// Data is for the caller's use.
	Data any

	conn                 *Conn
	local                bool
	channel, peerChannel uint16

	// The fields ending in In record what the peer has sent, and those ending in Out what we have queued.
	// endEmitted is set once the event SessionEnded has been emitted.
	beginIn            *amqp.Begin
	beginOut           bool
	endIn, endOut      bool
	endEmitted         bool
	peerHandleMax      uint32
	handles            []*Link          // by our handle; nil for a free handle
	byPeer             map[uint32]*Link // by the peer's handle, from its Attach to its Detach
	attaching          map[linkName]*Link
	links              []*Link // the links that are attached or have unsettled deliveries, oldest first
	lingering          int     // how many of links both ends have detached
	initialID          uint32  // our first transfer-id
	nextOutgoingID     uint32
	nextDeliveryID     uint32
	peerWindow         uint32 // how many more transfer frames the peer accepts
	window             uint32 // how many more transfer frames we accept, out of windowMax
	reopening          bool   // the session is in conn.reopening
	windowMax          uint32
	nextIncomingID     uint32
	lastDeliveryID     uint32 // the peer's latest delivery-id; valid if anyDelivery is set
	anyDelivery        bool
	sent, received     map[uint32]*Delivery // the unsettled deliveries, by delivery-id
	queue              queue
	linksWithForgotten int  // how many links have a non-empty forgotten list
	pendingBytes       int  // payload bytes that are queued but not yet encoded
	inSendable         bool // the session is in conn.sendable
}

// linkName is the key of an Attach that awaits its answer: the link's name and our role.
type linkName struct {
	name string
	role amqp.Role
}

// Conn returns the session's connection.
func (s *Session) Conn() *Conn { return s.conn }

// Local reports whether this end began the session.
func (s *Session) Local() bool { return s.local }

// Channel returns our channel number.
func (s *Session) Channel() uint16 { return s.channel }

// Window returns how many more transfer frames the peer accepts, after reserving one for each queued delivery.
func (s *Session) Window() uint32 { return s.peerWindow - min(s.peerWindow, uint32(s.queue.len())) }

// Active reports whether both ends have sent Begin and neither has sent End.
func (s *Session) Active() bool {
	return s.beginIn != nil && s.beginOut && !s.endIn && !s.endOut && !s.conn.closeStarted()
}

// Ended reports whether both ends have sent End, or the connection is closing.
func (s *Session) Ended() bool { return (s.endIn && s.endOut) || s.conn.closeStarted() }

// Remote returns the peer's Begin, or nil if it has not arrived.
func (s *Session) Remote() *amqp.Begin { return s.beginIn }

// Links calls f for each link, oldest first, except those that both ends have detached. After the session has
// ended, that includes the links that ended with it. f may detach the link.
func (s *Session) Links(f func(*Link)) {
	for _, l := range append([]*Link(nil), s.links...) {
		if !l.detachIn || !l.detachOut {
			f(l)
		}
	}
}

// endStarted reports whether either end has sent End or Close, so that nothing more can be sent on the session.
func (s *Session) endStarted() bool { return s.endOut || s.endIn || s.conn.closeStarted() }

// ready reports whether frames may be sent on the session.
func (s *Session) ready() bool { return s.beginOut && !s.endStarted() }

// fail ends the session because the peer has violated the protocol.
func (s *Session) fail(condition message.Symbol, what string) {
	err := &Error{Scope: ScopeSession, AMQP: amqp.Error{Condition: condition, Description: what}}
	s.sendEnd(&err.AMQP)
	s.emitEnded(err)
}

// emitEnded emits the event SessionEnded, at most once.
func (s *Session) emitEnded(err *Error) {
	if s.endEmitted {
		return
	}
	s.endEmitted = true
	ev := s.conn.emit(SessionEnded)
	ev.Session, ev.Err = s, err
}

// teardown frees the state that the session needs only to exchange frames. It keeps the links, so that the
// caller can still ask them for their unsettled deliveries.
func (s *Session) teardown() {
	s.dropWaiting()
	for _, l := range s.links {
		l.abandonPartial()
	}
	s.sent = nil
	s.received = nil
	s.conn.peerLinks -= len(s.byPeer)
	s.byPeer = nil
	s.attaching = nil
	s.handles = nil
}
