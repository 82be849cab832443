package engine

import (
	"github.com/oncemq/oncemq/internal/buffer"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// maxLingering limits how many of a session's links may be detached, but not closed, while they have unsettled
// deliveries.
const maxLingering = 1024

// Detach detaches the link, or answers the peer's Detach. e may be nil; an error implies closed. If the peer's
// Attach is still unanswered, it is refused first. Queued transfers are dropped. Closing the link also forgets
// its unsettled deliveries, so that later dispositions are ignored. Calling Detach again does nothing.
func (l *Link) Detach(closed bool, e *amqp.Error) error {
	s := l.session
	if s.endStarted() {
		return ErrEnded
	}
	if !s.beginOut {
		return ErrNotBegun
	}
	if l.detachOut {
		return nil
	}
	l.sendDetach(closed || e != nil, e)
	return nil
}

func (l *Link) sendDetach(closed bool, e *amqp.Error) {
	s := l.session
	if !s.beginOut {
		b := amqp.Begin{RemoteChannel: message.Some(s.peerChannel)}
		s.sendBegin(&b)
	}
	if !l.attachOut {
		l.sendRefusal()
	}
	s.conn.appendWithError(s.channel, e, func(e *amqp.Error) amqp.Performative {
		return &amqp.Detach{Handle: l.handle, Closed: closed, Error: e}
	})
	l.detachOut = true
	l.teardown(closed)
}

// peerDetach handles the peer's Detach. The peer's handle is free at once, and ours once we have detached too.
func (s *Session) peerDetach(p *amqp.Detach) {
	l := s.byPeer[p.Handle]
	if l == nil {
		s.fail(amqp.ErrCondUnattachedHandle, "detach on a handle that is not attached")
		return
	}
	delete(s.byPeer, p.Handle)
	s.conn.peerLinks--
	l.detachIn = true
	closed := p.Closed || p.Error != nil
	left := l.toBeForgotten(closed)
	l.teardown(closed)
	l.emitDetached(remoteError(ScopeLink, p.Error), closed, left)
}

// teardown updates the link after either end has sent Detach.
func (l *Link) teardown(closed bool) {
	l.dropWaiting()
	l.abandonPartial()
	l.drain = false
	l.drainDone = false
	l.credit = 0
	s := l.session
	if l.detachIn && l.detachOut {
		s.handles[l.handle] = nil
		s.lingering++
	}
	l.closed = l.closed || closed
	if l.detachIn {
		l.clearForgotten()
	}
	// A broker may still give the outcomes of what it has received, until it answers.
	awaitsOutcomes := s.conn.cfg.Server && l.role == amqp.RoleReceiver && !l.detachOut
	if l.closed && !awaitsOutcomes {
		l.rememberForgotten()
		l.Forget()
	}
	s.removeIfUnused(l)
	if s.lingering > maxLingering && !s.endStarted() {
		s.fail(amqp.ErrCondResourceLimitExceeded, "too many detached links with unsettled deliveries")
	}
}

// removeIfUnused removes l from the session once both ends have detached it and it has no unsettled deliveries.
func (s *Session) removeIfUnused(l *Link) {
	if !l.detachIn || !l.detachOut || l.unsettled > 0 {
		return
	}
	for i, x := range s.links {
		if x == l {
			s.links = append(s.links[:i], s.links[i+1:]...)
			s.lingering--
			return
		}
	}
}

// dropPartial discards the incomplete incoming delivery, if there is one.
func (l *Link) dropPartial() {
	if l.partial != nil {
		l.session.conn.partials--
	}
	l.session.conn.partialBytes -= uint64(l.buf.Len())
	l.partial, l.buf = nil, buffer.Assembly{}
}
