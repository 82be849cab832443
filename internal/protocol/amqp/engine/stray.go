package engine

import (
	"slices"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// stray tells of work in a transaction that can't be done, since what it is for has ended here: whoever discharges the transaction must not be told
// that it is committed (T11, T12). Other states mean nothing there.
func (s *Session) stray(l *Link, state amqp.DeliveryState) {
	x, ok := state.(*amqp.TransactionalState)
	if !ok {
		return
	}
	ev := s.conn.emit(Stray)
	ev.Session, ev.Link, ev.State = s, l, amqp.CloneState(x)
}

// late takes a frame for a session that we have ended.
func (s *Session) late(body amqp.Performative) {
	switch p := body.(type) {
	case *amqp.Transfer:
		s.stray(nil, p.State)
	case *amqp.Disposition:
		s.stray(nil, p.State)
	}
}

// losePartial drops a delivery that will not be complete.
func (l *Link) losePartial() {
	if l.partial != nil {
		l.session.stray(l, l.partial.State)
	}
	l.dropPartial()
}

// remember keeps the ids of what the peer may still settle, as it hasn't heard of our Detach, while the deliveries are forgotten. The peer's Detach ends that.
func (l *Link) remember() {
	if l.role != amqp.RoleSender || l.detachIn || l.unsettled == 0 {
		return
	}
	l.forgotten = make([]uint32, 0, l.unsettled)
	for d := l.first; d != nil; d = d.next {
		l.forgotten = append(l.forgotten, d.ID)
	}
	l.session.forgetful++
}

// heard: the peer knows that the link is detached.
func (l *Link) heard() {
	if l.forgotten != nil {
		l.forgotten = nil
		l.session.forgetful--
	}
}

// settledLate says that a disposition in a transaction names deliveries that went with a link of ours.
func (s *Session) settledLate(p *amqp.Disposition) {
	if _, ok := p.State.(*amqp.TransactionalState); !ok || s.forgetful == 0 || p.Role == amqp.RoleSender {
		return
	}
	last := p.Last.Or(p.First)
	for _, l := range s.links {
		at, _ := slices.BinarySearchFunc(l.forgotten, p.First, func(id, first uint32) int { return int(int32(id - first)) })
		if at < len(l.forgotten) && l.forgotten[at]-p.First <= last-p.First {
			s.stray(l, p.State)
			return
		}
	}
}
