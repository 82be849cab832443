package client

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Input processes bytes received on the socket with the given serial (see [Client.Socket]), and returns how
// many it consumed. The caller passes the rest again once more bytes have arrived. If wanted is false, the
// caller should close the socket.
func (c *Client) Input(serial uint32, b []byte, now time.Time) (consumed int, wanted bool) {
	if !c.isCurrent(serial) {
		return len(b), false
	}
	if len(b) > 0 {
		c.lastInput, c.stallExcused = now, false
	}
	if c.sasl != nil {
		n, err := c.sasl.Input(b)
		consumed, c.saslHasOutput = n, true
		if err != nil {
			c.saslFailed(err, now)
			return len(b), false
		}
		if !c.sasl.Done() {
			return consumed, true
		}
		c.sasl = nil
		if err := c.sendOpen(); err != nil {
			c.dropConnection(err, now)
			return len(b), false
		}
	}
	n, err := c.conn.Input(b[consumed:], now)
	consumed += n
	c.processEvents(now)
	if !c.isCurrent(serial) {
		return consumed, false
	}
	if err != nil {
		c.dropConnection(err, now)
		return consumed, false
	}
	c.engineTick = c.conn.Tick(now)
	if c.replyDue && c.phase != phaseClosing {
		c.replyDue = c.awaitsReply()
	}
	return consumed, true
}

// isCurrent reports whether serial identifies the current socket, and that socket is connected.
func (c *Client) isCurrent(serial uint32) bool {
	return serial == c.serial && c.conn != nil && (c.phase == phaseOpening || c.phase == phaseOpen || c.phase == phaseClosing)
}

// TakeOutput returns the bytes to write to the socket with the given serial, if there are any. It takes
// ownership of spare, and uses it as its next output buffer. Once the result has been written, the caller may
// pass it back as spare.
func (c *Client) TakeOutput(serial uint32, spare []byte, now time.Time) []byte {
	if !c.isCurrent(serial) {
		return nil
	}
	if c.sasl != nil {
		c.saslHasOutput = false
		return c.sasl.TakeOutput(spare)
	}
	out := c.conn.TakeOutput(spare, now)
	if len(out) > 0 {
		switch {
		case c.phase != phaseOpen:
		case !c.replyDue:
			c.replyDue, c.dueSince = c.awaitsReply(), now
		case c.moreOutput:
			// The socket has accepted the previous part of a long upload, so the node is alive. It cannot reply
			// before it has the rest, so restart the silence timer.
			c.dueSince = now
		}
		c.moreOutput = c.conn.Backlog() > 0
	}
	return out
}

// HasOutput reports whether TakeOutput has bytes to return.
func (c *Client) HasOutput() bool {
	if c.sasl != nil {
		return c.saslHasOutput
	}
	return c.conn != nil && c.conn.HasOutput()
}

// processEvents handles the pending events of the AMQP engine. It then lets the sessions that they affected
// send whatever has become possible.
func (c *Client) processEvents(now time.Time) {
	for c.conn != nil {
		ev, ok := c.conn.Next()
		if !ok {
			break
		}
		c.dispatch(ev, now)
	}
	if c.phase == phaseOpen {
		for _, s := range c.sessions {
			if s.dirty {
				s.pump()
			}
		}
		c.removeClosedSessions()
	}
}

func (c *Client) dispatch(ev engine.Event, now time.Time) {
	switch ev.Kind {
	case engine.Opened:
		c.onOpen(ev.Open, now)
	case engine.Closed:
		c.onClose(ev.Err, now)
	case engine.SessionBegun:
		if s, ok := ev.Session.Data.(*Session); ok && s.amqpSession == ev.Session {
			s.onBegin(ev.Begin)
			s.dirty = true
		} else {
			_ = ev.Session.End(nil) // only the client may begin a session
		}
	case engine.SessionEnded:
		if s, ok := ev.Session.Data.(*Session); ok && s.amqpSession == ev.Session {
			s.onEnd(ev.Err, now)
		}
	default:
		c.dispatchLink(ev)
	}
}

// linkHandler handles the events of a link in the AMQP engine, and is stored in that link's Data field. It is a
// Sender, a Receiver or a coordinator.
type linkHandler interface {
	onAttach(ev *engine.Event)
	onDetach(ev *engine.Event)
	onEvent(ev *engine.Event) // any other event of the link
	currentLink() *engine.Link
	owner() *Session
}

func (c *Client) dispatchLink(ev engine.Event) {
	if ev.Link == nil {
		return
	}
	t, ok := ev.Link.Data.(linkHandler)
	if !ok || t.currentLink() != ev.Link {
		switch ev.Kind {
		case engine.LinkAttached: // only the client may attach a link
			if !ev.Link.Local() {
				_ = ev.Link.Detach(true, nil)
			}
		case engine.LinkDetached:
			_ = ev.Link.Detach(true, nil)
		default: // a late event of an abandoned link
		}
		return
	}
	t.owner().dirty = true
	switch ev.Kind {
	case engine.LinkAttached:
		t.onAttach(&ev)
	case engine.LinkDetached:
		t.onDetach(&ev)
	default:
		t.onEvent(&ev)
	}
}

// awaitsReply reports whether the node owes the client a reply. If so, the client fails over after
// Config.Silence without input, rather than after the much longer idle timeout (rule C4 in
// internal/rules.md).
func (c *Client) awaitsReply() bool {
	if c.phase != phaseOpen {
		return c.phase == phaseOpening || c.phase == phaseClosing
	}
	for _, s := range c.sessions {
		if s.awaitsReply() {
			return true
		}
	}
	return false
}
