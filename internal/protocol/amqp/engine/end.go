package engine

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// End ends the session, or answers the peer's End. e may be nil. If the peer's Begin is still unanswered, it is
// answered first. Queued transfers are dropped, the session's links end, and later frames from the peer are
// ignored. Calling End again does nothing.
func (s *Session) End(e *amqp.Error) error {
	if s.conn.closeStarted() {
		return ErrClosed
	}
	if !s.endOut {
		s.sendEnd(e)
	}
	return nil
}

func (s *Session) sendEnd(e *amqp.Error) {
	if !s.beginOut {
		b := amqp.Begin{RemoteChannel: message.Some(s.peerChannel)}
		s.sendBegin(&b)
	}
	s.conn.appendWithError(s.channel, e, func(e *amqp.Error) amqp.Performative { return &amqp.End{Error: e} })
	s.endOut = true
	s.teardown()
	s.release()
}

// peerEnd handles the peer's End, which either answers ours or ends the session. The peer's channel is free at
// once, and ours once we have sent End too.
func (s *Session) peerEnd(p *amqp.End) {
	s.endIn = true
	s.conn.byPeer[s.peerChannel] = nil
	s.teardown()
	s.emitEnded(remoteError(ScopeSession, p.Error))
	s.release()
}

// release frees our channel once both ends have sent End.
func (s *Session) release() {
	if s.endIn && s.endOut {
		s.conn.byLocal[s.channel] = nil
	}
}
