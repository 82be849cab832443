package engine

import "github.com/oncemq/oncemq/internal/protocol/amqp"

// peerTransfer handles the peer's Transfer. It updates the session's window, and passes the frame to its link.
func (s *Session) peerTransfer(p *amqp.Transfer, payload []byte) {
	if s.window == 0 {
		s.fail(amqp.ErrCondWindowViolation, "a transfer beyond the incoming window")
		return
	}
	s.window--
	s.nextIncomingID++
	l := s.byPeer[p.Handle]
	if l == nil {
		s.fail(amqp.ErrCondUnattachedHandle, "transfer on a handle that is not attached")
		return
	}
	if !l.detachOut {
		l.peerTransfer(p, payload)
	}
	if l.detachOut {
		s.emitStray(l, p.State)
	}
	if s.window <= s.windowMax/2 && !s.reopening {
		s.reopening = true
		s.conn.reopening = append(s.conn.reopening, s)
	}
}

// reopenWindows reopens the incoming windows that are half used. It runs only when the output is taken. A peer
// therefore cannot use a window that was never announced, and has to stop while we cannot write.
func (c *Conn) reopenWindows() {
	for _, s := range c.reopening {
		s.reopening = false
		if s.ready() {
			s.window = s.windowMax
			c.append(s.channel, s.flow())
		}
	}
	c.reopening = c.reopening[:0]
}

// peerTransfer handles a Transfer on an attached link.
func (l *Link) peerTransfer(p *amqp.Transfer, payload []byte) {
	if l.role != amqp.RoleReceiver {
		l.fail(amqp.ErrCondNotAllowed, "a transfer from a receiver")
		return
	}
	d := l.partial
	if d == nil {
		if d = l.receive(p); d == nil {
			return
		}
	} else if !l.continues(d, p) {
		return
	}
	if p.State != nil {
		if !sameState(l.lastState, p.State) {
			l.lastState = amqp.CloneState(p.State)
		}
		d.State = l.lastState
	}
	if p.Settled.V {
		d.Settled = true
	}
	if p.Aborted {
		l.aborted(d)
		return
	}
	if uint64(l.buf.Len())+uint64(len(payload)) > l.maxReceive {
		l.fail(amqp.ErrCondMessageSizeExceeded, "a message larger than max-message-size")
		return
	}
	if p.More {
		if l.partial == nil {
			l.session.conn.partials++
		}
		l.partial = d
		l.appendPartial(payload)
		return
	}
	d.Payload = payload
	if l.partial != nil {
		earlier := l.buf
		l.dropPartial()
		d.Payload, d.Owned = earlier.Join(payload), true
	}
	l.complete(d)
}

// crossedDeliveries is how many deliveries a server tolerates after one has crossed the withdrawal of a link's credit.
// The sender's credit is then negative. Qpid Proton C keeps it unsigned, and sends everything that it has queued.
const crossedDeliveries = 10_000

// receive checks the first frame of a delivery, and returns the new Delivery. If the frame is invalid, it fails
// the link or session and returns nil.
func (l *Link) receive(p *amqp.Transfer) *Delivery {
	s := l.session
	d := &Delivery{Link: l, ID: p.DeliveryID.V, Format: p.MessageFormat.V, Resume: p.Resume, Second: l.settleSecond}
	if p.ReceiverSettleMode.Set {
		d.Second = p.ReceiverSettleMode.V == amqp.ReceiverSettleSecond
	}
	switch {
	case l.tolerated == 0:
		l.fail(amqp.ErrCondTransferLimitExceeded, "a delivery beyond the link's credit")
		return nil
	case !p.DeliveryID.Set:
		l.fail(amqp.ErrCondInvalidField, "a delivery without delivery-id")
		return nil
	case s.anyDelivery && int32(p.DeliveryID.V-s.lastDeliveryID) <= 0:
		s.fail(amqp.ErrCondInvalidField, "a delivery-id that is not above the last one")
		return nil
	case p.DeliveryTag == nil && !p.Settled.V:
		l.fail(amqp.ErrCondInvalidField, "an unsettled delivery without delivery-tag")
		return nil
	case d.Second && !l.settleSecond:
		l.fail(amqp.ErrCondInvalidField, "rcv-settle-mode second on a link whose mode is first")
		return nil
	case !d.setTag(p.DeliveryTag):
		l.fail(amqp.ErrCondInvalidField, "a delivery-tag of more than 32 bytes")
		return nil
	}
	s.lastDeliveryID, s.anyDelivery = d.ID, true
	l.tolerated--
	if l.revoked && s.conn.cfg.Server {
		l.revoked, l.tolerated = false, max(l.tolerated, crossedDeliveries)
	}
	l.credit -= min(l.credit, 1)
	l.deliveryCount++
	return d
}

// continues checks that a later frame of d is consistent with the first, and fails the link if not.
func (l *Link) continues(d *Delivery, p *amqp.Transfer) bool {
	switch {
	case p.DeliveryID.Set && p.DeliveryID.V != d.ID:
		l.fail(amqp.ErrCondInvalidField, "the delivery-id changed before the delivery was complete")
	case p.DeliveryTag != nil && string(p.DeliveryTag) != string(d.Tag()):
		l.fail(amqp.ErrCondInvalidField, "the delivery-tag changed within a delivery")
	case p.MessageFormat.Set && p.MessageFormat.V != d.Format:
		l.fail(amqp.ErrCondInvalidField, "the message-format changed within a delivery")
	default:
		return true
	}
	return false
}

// appendPartial buffers part of a delivery's payload.
func (l *Link) appendPartial(payload []byte) {
	c := l.session.conn
	if c.partialBytes+uint64(len(payload)) > c.cfg.MaxPartialBytes {
		l.fail(amqp.ErrCondResourceLimitExceeded, "too many bytes in unfinished deliveries")
		return
	}
	l.buf.Add(payload)
	c.partialBytes += uint64(len(payload))
}

// aborted discards a delivery that the peer has aborted.
func (l *Link) aborted(d *Delivery) {
	l.dropPartial()
	ev := l.session.conn.emit(Aborted)
	ev.Session, ev.Link = l.session, l
	if d.Resume {
		ev.Delivery = d
	}
	l.endDrainIfExhausted()
}

// complete emits the event Received for a complete delivery.
func (l *Link) complete(d *Delivery) {
	if !d.Settled {
		if l.tagInUse(&d.tag) {
			l.session.emitStray(l, d.State)
			l.fail(amqp.ErrCondNotAllowed, "the delivery-tag is in use by an unsettled delivery")
			return
		}
		if l.unsettled >= l.session.conn.cfg.MaxUnsettled {
			l.session.emitStray(l, d.State)
			l.fail(amqp.ErrCondResourceLimitExceeded, "too many unsettled deliveries")
			return
		}
		if len(l.tags) > 0 {
			l.tags[d.tag] = struct{}{}
		}
		l.list(d)
	}
	ev := l.session.conn.emit(Received)
	ev.Session = l.session
	ev.Link = l
	ev.Delivery = d
	l.endDrainIfExhausted()
}

// endDrainIfExhausted ends a drain whose credit the sender has used up. Some senders send no Flow in that case.
func (l *Link) endDrainIfExhausted() {
	if l.drain && l.credit == 0 && l.drainCredit > 0 {
		l.drain = false
		ev := l.session.conn.emit(Drained)
		ev.Session, ev.Link = l.session, l
	}
}
