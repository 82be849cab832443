package client

import (
	"slices"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// fail ends the session permanently, with all its links and transactions.
func (s *Session) fail(err error) {
	if s.closed {
		return
	}
	s.closed, s.up = true, false
	if s.err == nil {
		s.err = err
	}
	c := s.client
	for _, snd := range s.senders {
		snd.expire(err)
		snd.fail(err)
	}
	for _, tx := range append([]*Tx(nil), s.txs...) {
		tx.expire(err)
	}
	for _, r := range s.receivers {
		r.expire(err)
		r.fail(err)
	}
	c.finish(&s.Opening, err)
	if s.reopening != nil {
		c.finish(s.reopening, err)
	}
	c.finish(&s.Closing, nil)
}

// Close starts to close the session. It rolls back open transactions, and fails the sends that the broker
// cannot have received. The session ends once the broker has answered everything in flight.
func (s *Session) Close() {
	if s.closing || s.closed {
		if s.closed {
			s.client.finish(&s.Closing, nil)
		}
		return
	}
	s.closing = true
	for _, tx := range append([]*Tx(nil), s.txs...) {
		if tx.state == txOpen {
			tx.startRollback(ErrClosed)
		}
	}
	for _, snd := range s.senders {
		snd.failUnsent(ErrClosed)
	}
	if s.err == nil {
		s.err = ErrClosed
	}
	if s.amqpSession == nil && s.id == (SessionID{}) {
		s.fail(ErrClosed) // it was never opened, so the broker has nothing to close
	}
	s.pump()
	s.client.removeClosedSessions()
}

// endIfIdle ends a closing session once it has no unfinished work.
func (s *Session) endIfIdle() {
	if !s.closing || !s.up || len(s.txs) > 0 || s.hasUnanswered() {
		return
	}
	for _, snd := range s.senders {
		if snd.first != nil {
			return
		}
	}
	s.sendEnd()
}

// sendEnd sends the End frame. An End without an error lets the broker forget the outcomes of all of the
// session's transactions. If a transaction is undecided, or no caller has received its outcome, the End
// therefore carries an error that asks the broker to keep them (rule C2 in internal/rules.md).
func (s *Session) sendEnd() {
	if s.amqpSession == nil || s.amqpSession.Ended() {
		return
	}
	var e *amqp.Error
	if s.acks.count() > 0 || len(s.txs) > 0 {
		e = &amqp.Error{
			Condition:   amqp.ErrCondOutcomesUnknown,
			Description: "the client holds outcomes that no caller has seen",
		}
	}
	_ = s.amqpSession.End(e)
	s.endSent = true
}

// removeClosedSessions forgets the sessions that have ended.
func (c *Client) removeClosedSessions() {
	over := func(s *Session) bool { return s.closed }
	if slices.ContainsFunc(c.sessions, over) {
		c.sessions = slices.DeleteFunc(slices.Clone(c.sessions), over) // a caller may be ranging over the old slice
	}
}
