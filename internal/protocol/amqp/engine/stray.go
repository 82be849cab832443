package engine

import (
	"slices"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// emitStray reports that a transfer or disposition was discarded, if its state ties it to a transaction. That
// transaction has lost part of its work, so its commit must not succeed (T11, T12).
func (s *Session) emitStray(l *Link, state amqp.DeliveryState) {
	x, ok := state.(*amqp.TransactionalState)
	if !ok {
		return
	}
	ev := s.conn.emit(Stray)
	ev.Session = s
	ev.Link = l
	ev.State = amqp.CloneState(x)
}

// peerFrameAfterEnd handles a frame for a session that we have ended.
func (s *Session) peerFrameAfterEnd(body amqp.Performative) {
	switch p := body.(type) {
	case *amqp.Transfer:
		s.emitStray(nil, p.State)
	case *amqp.Disposition:
		s.emitStray(nil, p.State)
	}
}

// abandonPartial discards an incomplete incoming delivery, and reports it if it belongs to a transaction.
func (l *Link) abandonPartial() {
	if l.partial != nil {
		l.session.emitStray(l, l.partial.State)
	}
	l.dropPartial()
}

// rememberForgotten saves the IDs of the unsettled deliveries that our Detach is about to drop. Until the peer
// has seen the Detach, it may still settle them in a transaction.
func (l *Link) rememberForgotten() {
	if l.role != amqp.RoleSender || l.detachIn || l.unsettled == 0 {
		return
	}
	l.forgotten = make([]uint32, 0, l.unsettled)
	for d := l.first; d != nil; d = d.next {
		l.forgotten = append(l.forgotten, d.ID)
	}
	l.session.linksWithForgotten++
}

// clearForgotten drops those IDs once the peer has detached too.
func (l *Link) clearForgotten() {
	if l.forgotten != nil {
		l.forgotten = nil
		l.session.linksWithForgotten--
	}
}

// checkLateDisposition emits Stray if a transactional disposition names a delivery that our Detach has dropped.
func (s *Session) checkLateDisposition(p *amqp.Disposition) {
	if _, ok := p.State.(*amqp.TransactionalState); !ok || s.linksWithForgotten == 0 || p.Role == amqp.RoleSender {
		return
	}
	last := p.Last.Or(p.First)
	for _, l := range s.links {
		at, _ := slices.BinarySearchFunc(l.forgotten, p.First, func(id, first uint32) int { return int(int32(id - first)) })
		if at < len(l.forgotten) && l.forgotten[at]-p.First <= last-p.First {
			s.emitStray(l, p.State)
			return
		}
	}
}
