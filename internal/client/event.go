package client

import "time"

// EventKind is the type of an Event. It determines which of the event's fields are set.
type EventKind uint8

// The kinds of event.
const (
	// Finished reports that Op has ended.
	Finished EventKind = iota + 1
	// Queued reports that the send with this Op has stopped waiting for credit, so the driver can unblock the
	// application's call. Usually the message was queued for writing on the connection. If its transaction
	// ended first, it was dropped, and the Op has the error ErrTxDone.
	Queued
	// Available reports that Receiver has a delivery to take, or has failed.
	Available
	// TemporaryQueueRecreated reports that Receiver has a new temporary queue, Addr. The old one, Former, was
	// deleted with the lost connection.
	TemporaryQueueRecreated
	// Connected reports a new connection to Addr. Failover is set for all but the first.
	Connected
	// Disconnected reports that the connection to Addr was lost because of Err.
	Disconnected
	// Reconnecting reports that the client will dial after Delay. Attempt counts the dials since the connection
	// was lost.
	Reconnecting
	// ReconnectFailed reports that a dial or its handshake failed with Err.
	ReconnectFailed
	// AddressesChanged reports the new list of addresses, Addrs.
	AddressesChanged
	// Closed reports that the client has shut down. Err is nil after Close.
	Closed
	// SubscriptionRecreated reports that Receiver has a new subscription to the topic Addr, because the old one ended.
	SubscriptionRecreated
)

// Event is a notification for the driver, the code that runs the Client and does its I/O.
type Event struct {
	Kind     EventKind
	Failover bool
	Op       *Op
	Receiver *Receiver
	Addr     string
	Former   string
	Addrs    []string
	Attempt  int
	Delay    time.Duration
	Err      error
}

// Next returns the oldest pending event, or false if there is none.
func (c *Client) Next() (Event, bool) {
	if c.nextEvent == len(c.events) {
		return Event{}, false
	}
	ev := c.events[c.nextEvent]
	c.events[c.nextEvent] = Event{}
	c.nextEvent++
	if c.nextEvent == len(c.events) {
		c.nextEvent, c.events = 0, c.events[:0]
	}
	return ev, true
}

func (c *Client) emit(ev Event) { c.events = append(c.events, ev) }

// notifyAvailable reports that r has a delivery to take, or has failed. A Requester takes the replies from its
// own receiver at once. For any other receiver, the driver gets the event Available.
func (c *Client) notifyAvailable(r *Receiver) {
	if r.requester != nil {
		r.requester.takeReplies()
		return
	}
	c.emit(Event{Kind: Available, Receiver: r})
}

// notifyQueued emits the event Queued, unless the send was started inside this package, in which case it has a
// callback and the driver does not know it.
func (c *Client) notifyQueued(x *Send) {
	if x.then == nil {
		c.emit(Event{Kind: Queued, Op: &x.Op})
	}
}
