package engine

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Attach starts to attach a link. The caller sets the role, name, termini, settle modes and unsettled map. The
// engine fills in Handle, InitialDeliveryCount and, for a receiver that leaves it zero, MaxMessageSize. The
// event LinkAttached reports the peer's answer. A receiver may call SetCredit at once.
func (s *Session) Attach(a amqp.Attach) (*Link, error) {
	if s.endStarted() {
		return nil, ErrEnded
	}
	if !s.beginOut {
		return nil, ErrNotBegun
	}
	for _, l := range s.links {
		if l.name == a.Name && l.role == a.Role && !l.Detached() {
			return nil, ErrLinkName
		}
	}
	l := s.newLink(a.Name, a.Role)
	if l == nil {
		return nil, ErrNoHandle
	}
	l.local = true
	if err := l.sendAttach(&a); err != nil {
		s.handles[l.handle] = nil
		s.links = s.links[:len(s.links)-1]
		return nil, err
	}
	if s.attaching == nil {
		s.attaching = make(map[linkName]*Link)
	}
	s.attaching[linkName{a.Name, a.Role}] = l
	return l, nil
}

// newLink creates a link on the lowest free handle. It returns nil if there is none.
func (s *Session) newLink(name string, role amqp.Role) *Link {
	handle := len(s.handles)
	for i, l := range s.handles {
		if l == nil {
			handle = i
			break
		}
	}
	if uint64(handle) > uint64(s.peerHandleMax) || uint64(handle) > 2*uint64(s.conn.cfg.HandleMax)+1 {
		return nil
	}
	l := &Link{session: s, name: name, role: role, handle: uint32(handle), maxReceive: s.conn.cfg.MaxMessageSize}
	if role == amqp.RoleSender {
		l.initialCount = s.conn.cfg.InitialDeliveryCount
		l.deliveryCount = l.initialCount
	}
	if handle == len(s.handles) {
		s.handles = append(s.handles, l)
	} else {
		s.handles[handle] = l
	}
	s.links = append(s.links, l)
	return l
}

// Accept answers the peer's Attach with a. The engine fills in Name, Role, Handle and InitialDeliveryCount. It
// does not echo the peer's settle modes and termini, so the caller must set them.
func (l *Link) Accept(a amqp.Attach) error {
	switch {
	case l.session.endStarted():
		return ErrEnded
	case !l.session.beginOut:
		return ErrNotBegun
	case l.detachOut:
		return ErrDetached
	}
	if l.attachOut {
		return nil
	}
	a.Name, a.Role = l.name, l.role
	return l.sendAttach(&a)
}

// Refuse rejects the peer's Attach. It sends an Attach with a null terminus and then a closing Detach with e,
// which is the only form that all clients understand (2.6.3; checklist 25). If the Attach was already answered,
// it sends only the Detach.
func (l *Link) Refuse(e amqp.Error) error { return l.Detach(true, &e) }

// sendRefusal sends an Attach that echoes the peer's terminus and leaves ours null.
func (l *Link) sendRefusal() {
	a := amqp.NewAttach(l.name, l.role)
	if p := l.attachIn; l.role == amqp.RoleSender {
		a.Target = p.Target
	} else {
		a.Source = p.Source
	}
	if l.sendAttach(a) != nil { // the echo does not fit, for example because of a huge filter
		a.Source, a.Target = nil, nil
		_ = l.sendAttach(a)
	}
}

func (l *Link) sendAttach(a *amqp.Attach) error {
	a.Handle = l.handle
	if l.role == amqp.RoleSender {
		a.InitialDeliveryCount = message.Some(l.initialCount)
		l.hasTerminus = a.Target != nil || a.Coordinator != nil
		l.mode = a.SenderSettleMode
	} else {
		if cfg := &l.session.conn.cfg; a.MaxMessageSize == 0 {
			a.MaxMessageSize = cfg.MaxMessageSize
		} else if a.MaxMessageSize > cfg.MaxMessageSize {
			cfg.MaxPartialBytes = max(cfg.MaxPartialBytes, a.MaxMessageSize)
		}
		l.maxReceive = a.MaxMessageSize
		l.hasTerminus = a.Source != nil
		l.settleSecond = a.ReceiverSettleMode == amqp.ReceiverSettleSecond
	}
	if !l.session.conn.appendIfFits(l.session.channel, a) {
		return ErrFrameTooLarge
	}
	l.attachOut = true
	return nil
}

// peerAttach handles the peer's Attach, which either answers ours or starts a new link. If a link of that name
// is already attached, the engine creates a second Link. The caller decides whether to detach the older one as
// stolen (checklist 35).
func (s *Session) peerAttach(p *amqp.Attach) {
	if p.Handle > s.conn.cfg.HandleMax {
		s.conn.fail(amqp.ErrCondFramingError, "a handle above handle-max")
		return
	}
	if s.byPeer[p.Handle] != nil {
		s.fail(amqp.ErrCondHandleInUse, "attach on a handle in use")
		return
	}
	if limit := s.conn.cfg.MaxLinks; limit > 0 && s.conn.peerLinks >= limit {
		s.conn.fail(amqp.ErrCondResourceLimitExceeded, fmt.Sprintf("a connection may have %d links: close some", limit))
		return
	}
	key := linkName{p.Name, !p.Role}
	l := s.attaching[key]
	if l != nil {
		delete(s.attaching, key)
	} else if l = s.newLink(p.Name, !p.Role); l == nil {
		s.fail(amqp.ErrCondResourceLimitExceeded, "too many links")
		return
	}
	if s.byPeer == nil {
		s.byPeer = make(map[uint32]*Link)
	}
	s.byPeer[p.Handle] = l
	s.conn.peerLinks++
	l.attachIn, l.peerHandle = p, p.Handle
	refused := l.local && l.hasTerminus
	if l.role == amqp.RoleSender {
		l.maxSend = p.MaxMessageSize
		l.settleSecond = p.ReceiverSettleMode == amqp.ReceiverSettleSecond
		refused = refused && p.Target == nil && p.Coordinator == nil
	} else {
		l.deliveryCount = p.InitialDeliveryCount.Or(0)
		refused = refused && p.Source == nil
	}
	if l.detachOut { // we detached before the answer came; the peer's Detach follows
		return
	}
	ev := s.conn.emit(LinkAttached)
	ev.Session = s
	ev.Link = l
	ev.Attach = p
	ev.Refused = refused
}
