package engine

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// EventKind is the type of an Event. It determines which of the event's fields are set.
type EventKind uint8

// The kinds of event.
const (
	// Opened reports the peer's Open. A server answers with Conn.Open.
	Opened EventKind = iota + 1
	// Closed reports the end of the connection, with all its sessions and links. Err is nil if the peer closed
	// it without an error. If the peer closed first, the caller answers with Conn.Close.
	Closed
	// SessionBegun reports the peer's Begin. If the peer initiated the session (Session.Local is false), the
	// caller answers with Session.Begin.
	SessionBegun
	// SessionEnded reports the end of a session and its links. Err is as for Closed. If the peer ended it first
	// (Session.Ended is false), the caller answers with Session.End.
	SessionEnded
	// LinkAttached reports the peer's Attach. If the peer initiated the link (Link.Local is false), the caller
	// answers with Link.Accept or Link.Refuse. Refused is set if the peer answered our terminus with null; its
	// Detach with the reason follows.
	LinkAttached
	// LinkDetached reports the peer's Detach, or that the engine has detached the link because of a protocol
	// error. Closed is set if the link is closed rather than only detached. If the peer detached first
	// (Link.Detached is false), the caller answers with Link.Detach.
	LinkDetached
	// Received reports a complete incoming Delivery.
	Received
	// Aborted reports that the peer has aborted a delivery on Link, which still uses one credit. Delivery is
	// set only if the aborted transfer was resuming it.
	Aborted
	// Disposed reports that the peer's disposition has changed the State or Settled of Deliveries, which all
	// belong to Link. Settled deliveries have left the unsettled table. A disposition that changes nothing, or
	// names unknown deliveries or those of closed links, causes no event.
	Disposed
	// Credit reports a Flow for our sender Link; Link.Credit returns the new credit. If Drain is set, the
	// receiver waits for Link.Drained. If Echo is set, the receiver asked for our Flow; the engine has sent it,
	// or leaves it to the answer to the drain.
	Credit
	// Drained reports the end of the drain that Link.SetCredit requested. The link's credit is 0.
	Drained
	// SenderFlow reports any other Flow for our receiver Link. Available is the number of messages that the
	// sender has.
	SenderFlow
	// Stray reports that part of a transaction's work was discarded, so the transaction must not commit. Either
	// the peer sent a transfer or disposition before it learned that we had ended the link or session, or a
	// delivery will never be completed. State is the transactional state of that work. Link may be nil.
	Stray
	// WindowOpened reports that the peer's incoming window for Session was small and has grown; see
	// Session.Window.
	WindowOpened
)

// Event reports something that the peer did. Kind determines which fields are set.
type Event struct {
	Kind EventKind
	// Session and Link are the objects that the event concerns, if any.
	Session *Session
	Link    *Link

	// Delivery is set for Received and Aborted.
	Delivery *Delivery
	// Deliveries, for Disposed, are the changed deliveries in the order of their IDs. The slice is valid until
	// the next Input, but the caller may keep its elements. For LinkDetached with Closed, they are the
	// unsettled deliveries that the link has forgotten, and the caller owns the slice.
	Deliveries []*Delivery
	// State and Settled are the values in the disposition, for Disposed; State may be nil. State is also set
	// for Stray. The caller may keep it.
	State   amqp.DeliveryState
	Settled bool

	// Err is set for Closed, SessionEnded and LinkDetached if there was an error.
	Err *Error
	// Closed belongs to LinkDetached.
	Closed bool
	// Refused belongs to LinkAttached.
	Refused bool

	// Drain, Echo, Available and Properties come from the peer's Flow.
	Drain      bool
	Echo       bool
	Available  uint32
	Properties message.Map
	credit     uint32 // the link's credit after that Flow; see Link.CreditAtEvent

	// Open, Begin and Attach are the peer's performatives. The caller owns them.
	Open   *amqp.Open
	Begin  *amqp.Begin
	Attach *amqp.Attach
}
