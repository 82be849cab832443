package client

import (
	"encoding/binary"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// This file has what a bridge needs besides the usual sessions: sessions that any AMQP 1.0 broker accepts, control
// over a link's Attach and credit, and the numbers of internal/bridge/README.md.

// OpenPlainSession starts a session that leaves no record in the broker, and so works with any AMQP 1.0 broker. It has
// no transactions, and fails with the connection. Its receivers get no credit until SetWindow is called.
func (c *Client) OpenPlainSession() *Session {
	return c.openSession(&Session{client: c, plain: true, RollbackOnFailover: true, nonce: c.uuid()})
}

// Peer returns the product name of the connected broker, and whether it is an OncemQ node.
func (c *Client) Peer() (product string, oncemq bool) {
	if !c.isOpen() {
		return "", false
	}
	open := c.conn.Remote()
	v, _ := open.Properties.Lookup(string(amqp.PropProduct))
	product, _ = v.(string)
	return product, product == amqp.Product
}

// Unfinished returns the bytes of the deliveries that have arrived in part, and of the output that has not been taken.
func (c *Client) Unfinished() (input, output int) {
	if c.conn == nil {
		return 0, 0
	}
	return c.conn.PartialBytes(), c.conn.Backlog()
}

// ResetIdleTimer acts as if the broker had just sent something. Call it before each Tick while the socket is not being
// read, or the client would take the broker for dead.
func (c *Client) ResetIdleTimer(now time.Time) {
	if c.conn != nil {
		c.lastInput = now
		c.conn.ResetIdleTimer(now)
	}
}

// foreign reports whether the session is with another kind of broker. Those send no heartbeats while they owe a reply,
// and may not confirm settlements.
func (s *Session) foreign() bool {
	if !s.plain {
		return false
	}
	_, oncemq := s.client.Peer()
	return !oncemq
}

// LinkOptions add to the Attach of a link.
type LinkOptions struct {
	Properties message.Map
	// Capabilities are those of the source or target, such as amqp.CapQueue.
	Capabilities []message.Symbol
	// Offered are the capabilities that a receiver's link offers.
	Offered []message.Symbol
	// SendSettled makes a sender ask for no outcomes. Its sends end as soon as they are transmitted.
	SendSettled bool
}

// NewPlainSender creates a sender on a plain session, and starts to attach it.
func (s *Session) NewPlainSender(address, name string, o LinkOptions) *Sender {
	return s.addSender(&Sender{session: s, name: name, address: address, options: o})
}

// Granted returns the properties of the broker's Attach, once Attaching has ended.
func (snd *Sender) Granted() message.Map { return snd.granted }

// Granted returns the properties of the broker's Attach, once Attaching has ended.
func (r *Receiver) Granted() message.Map { return r.granted }

// Drained returns the properties of the Flow with which the broker ended the latest drain.
func (r *Receiver) Drained() message.Map { return r.drained }

// SendStep is Send for the target of a bridge. The broker stores the message only if it has the one numbered after,
// and none that is later.
func (snd *Sender) SendStep(payload []byte, number, after uint64) *Send {
	x := &Send{sender: snd, tag: binary.BigEndian.AppendUint64(numberTag(number), after)}
	x.payload[0] = payload
	snd.enqueue(x)
	return x
}

// SetWindow limits the receiver's credit and its unsettled deliveries together to n, which is at most 10,000.
func (r *Receiver) SetWindow(n int) {
	r.window, r.prefetch = min(n, maxHeld), min(n, maxHeld)
	r.topUp()
}

// CloseWindow takes the receiver's credit back until the next SetWindow, and releases the deliveries that are still on
// their way. Call it until it reports that no more can arrive.
func (r *Receiver) CloseWindow() (closed bool) {
	if r.window > 0 && r.drain.granted == 0 {
		r.window, r.prefetch = 0, 0
		r.mustShed = true
		r.withdrawCredit()
	}
	return r.window == 0 && !r.shedding
}

// HasCredit reports whether the next send would be transmitted at once.
func (snd *Sender) HasCredit() bool {
	return snd.nextToSend == nil && snd.link != nil && snd.link.Credit() > 0
}

// Format returns the delivery's message-format, which is 0 for an AMQP message.
func (d *Delivery) Format() uint32 { return d.format }

// Tag returns the delivery-tag, which the caller must not modify.
func (d *Delivery) Tag() []byte { return d.tag }

// SettleUnconfirmed settles d with an outcome, and does not ask the broker to confirm it.
func (d *Delivery) SettleUnconfirmed(state amqp.DeliveryState) {
	if d.checkSettleable() == nil && d.transfer != nil {
		d.transfer.Dispose(state, true)
		d.markDone()
	}
}

// Abandon forgets d without settling it, so the broker reserves the message until the link ends. d no longer counts
// towards the window, and its payload is dropped.
func (d *Delivery) Abandon() {
	if d.checkSettleable() == nil && d.transfer != nil {
		d.DropPayload()
		d.markDone()
	}
}

// DropPayload frees the message's bytes. d can still be settled.
func (d *Delivery) DropPayload() {
	d.Payload = nil
	if d.transfer != nil {
		d.transfer.Payload = nil
	}
}
