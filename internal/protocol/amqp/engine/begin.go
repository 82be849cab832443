package engine

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// outgoingWindow is the outgoing window that we announce. It is the maximum, because we never limit our own
// transfers by it.
const outgoingWindow = 1<<31 - 1

// Begin starts a session. If NextOutgoingID, the windows or HandleMax are zero, they are filled in from the
// Config. The event SessionBegun reports the peer's answer. Attach may be called before that.
func (c *Conn) Begin(b amqp.Begin) (*Session, error) {
	if c.closeStarted() {
		return nil, ErrClosed
	}
	if !c.openOut {
		return nil, ErrNotOpen
	}
	channel := len(c.byLocal)
	for i, s := range c.byLocal {
		if s == nil {
			channel = i
			break
		}
	}
	if channel > int(min(c.peerChannelMax, c.cfg.ChannelMax)) {
		return nil, ErrNoChannel
	}
	s := c.newSession(uint16(channel))
	s.local = true
	s.sendBegin(&b)
	return s, nil
}

// newSession creates a session on a free local channel.
func (c *Conn) newSession(channel uint16) *Session {
	s := &Session{conn: c, channel: channel, peerHandleMax: amqp.DefaultHandleMax}
	s.initialID = c.cfg.NextOutgoingID
	s.nextOutgoingID, s.nextDeliveryID = s.initialID, s.initialID
	s.windowMax = c.cfg.IncomingWindow
	s.window = s.windowMax
	if int(channel) == len(c.byLocal) {
		c.byLocal = append(c.byLocal, s)
	} else {
		c.byLocal[channel] = s
	}
	return s
}

// Begin answers the peer's Begin. It fills in RemoteChannel, and any of NextOutgoingID, the windows and
// HandleMax that are zero. Frames that followed the peer's Begin may already have produced events.
func (s *Session) Begin(b amqp.Begin) error {
	if s.endStarted() {
		return ErrEnded
	}
	if s.beginOut {
		return nil
	}
	b.RemoteChannel = message.Some(s.peerChannel)
	s.sendBegin(&b)
	return nil
}

func (s *Session) sendBegin(b *amqp.Begin) {
	if b.NextOutgoingID != 0 {
		s.initialID = b.NextOutgoingID
		s.nextOutgoingID, s.nextDeliveryID = s.initialID, s.initialID
	}
	b.NextOutgoingID = s.nextOutgoingID
	if b.IncomingWindow == 0 {
		b.IncomingWindow = s.windowMax
	}
	s.windowMax = b.IncomingWindow
	s.window = s.windowMax
	if b.OutgoingWindow == 0 {
		b.OutgoingWindow = outgoingWindow
	}
	if b.HandleMax == 0 || b.HandleMax > s.conn.cfg.HandleMax {
		b.HandleMax = s.conn.cfg.HandleMax
	}
	s.beginOut = true
	s.conn.append(s.channel, b)
}

// peerBegin handles the peer's Begin, which either answers ours or starts a new session.
func (c *Conn) peerBegin(channel uint16, p *amqp.Begin) {
	if channel > c.cfg.ChannelMax {
		c.fail(amqp.ErrCondFramingError, "a channel above channel-max")
		return
	}
	if s := c.peerSession(channel); s != nil {
		if !s.endOut {
			s.fail(amqp.ErrCondIllegalState, "a second begin on the channel")
		}
		return
	}
	var s *Session
	if p.RemoteChannel.Set {
		if int(p.RemoteChannel.V) < len(c.byLocal) {
			s = c.byLocal[p.RemoteChannel.V]
		}
		if s == nil || !s.local || s.beginIn != nil {
			c.fail(amqp.ErrCondInvalidField, "remote-channel matches no pending begin")
			return
		}
	} else if s = c.newRemoteSession(); s == nil {
		return
	}
	s.peerChannel, s.beginIn = channel, p
	for len(c.byPeer) <= int(channel) {
		c.byPeer = append(c.byPeer, nil)
	}
	c.byPeer[channel] = s
	s.nextIncomingID = p.NextOutgoingID
	s.peerHandleMax = p.HandleMax
	s.peerWindow = p.IncomingWindow
	if s.endOut { // we ended the session before the answer came; the peer's End follows
		return
	}
	ev := c.emit(SessionBegun)
	ev.Session, ev.Begin = s, p
	s.wake()
}

// newRemoteSession creates the session for a Begin that the peer initiated, on our lowest free channel. We
// allow more channels than the peer may use, so they run out only if the peer reuses its channels without
// waiting for our End.
func (c *Conn) newRemoteSession() *Session {
	for i, s := range c.byLocal {
		if s == nil {
			return c.newSession(uint16(i))
		}
	}
	if len(c.byLocal) > int(c.peerChannelMax) || len(c.byLocal) > 2*int(c.cfg.ChannelMax)+1 {
		c.fail(amqp.ErrCondResourceLimitExceeded, "too many sessions are waiting to be ended")
		return nil
	}
	return c.newSession(uint16(len(c.byLocal)))
}
