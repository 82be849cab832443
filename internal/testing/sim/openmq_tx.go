package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// The states that Open MQ's client understands in the answer to VERIFY.
const (
	openmqCommitted  = 7
	openmqRolledBack = 8
)

// withTx returns a request that names the transaction.
func (s *openmqSession) withTx(t openmq.Type) *openmq.Packet {
	p := s.c.packet(t)
	p.Properties.AddLong("JMQTransactionID", s.tx)
	return p
}

// begin starts the next transaction, and keeps trying until that succeeds.
func (s *openmqSession) begin(then func()) {
	s.c.call(s.packet(openmq.StartTransaction), func(reply *openmq.Packet) {
		if statusOf(reply) != openmq.StatusOK {
			s.c.a.soon(0, time.Second, func() { s.begin(then) })
			return
		}
		s.tx, _ = reply.Properties.Long("JMQTransactionID")
		s.stale, s.consumed = false, nil
		then()
	})
}

func (s *openmqSession) finish(commit bool, then func(opResult)) {
	decided := func(v opResult) { s.begin(func() { then(v) }) }
	if !commit || s.knowsOfFailover() {
		s.rollback(func() { decided(undone) })
		return
	}
	s.c.call(s.withTx(openmq.EndTransaction), func(reply *openmq.Packet) {
		if statusOf(reply) != openmq.StatusOK {
			decided(undone)
			return
		}
		s.commitStep(openmq.PrepareTransaction, decided, func() {
			s.commitStep(openmq.CommitTransaction, decided, func() {
				s.c.w.count("Open MQ: commit")
				decided(done)
			})
		})
	})
}

// commitStep sends PREPARE or COMMIT. It calls next after a success, and otherwise decided.
func (s *openmqSession) commitStep(t openmq.Type, decided func(opResult), next func()) {
	var stall time.Duration
	if s.c.w.chance(10) { // long enough for a failover between two steps
		stall = time.Second
	}
	s.c.a.soon(0, stall, func() {
		s.c.call(s.withTx(t), func(reply *openmq.Packet) {
			switch status := statusOf(reply); status {
			case 0:
				s.verify(decided)
			case openmq.StatusOK:
				next()
			case openmq.StatusTimeout:
				decided(undone)
			case openmq.StatusGone:
				s.reopenConsumer(func() { decided(undone) })
			default:
				s.c.w.fail("K6", "%s: %v has status %d, after which the client is stuck", s.c.a.name, t, status)
				decided(pending)
			}
		})
	})
}

// verify asks for the outcome after a reconnect. The real client asks only once, so a lost answer leaves it unknown.
func (s *openmqSession) verify(decided func(opResult)) {
	s.c.call(s.withTx(openmq.VerifyTransaction), func(reply *openmq.Packet) {
		if reply == nil {
			s.c.w.count("Open MQ: VERIFY is lost")
			decided(pending)
			return
		}
		fields, _ := openmq.ParseHashtable(reply.Body)
		switch state, _ := fields.Get("State"); state.Bits {
		case openmqCommitted:
			s.c.w.count("Open MQ: VERIFY finds a commit")
			decided(done)
		case openmqRolledBack:
			s.c.w.count("Open MQ: VERIFY finds a rollback")
			decided(undone)
		default:
			s.c.w.fail("K5", "%s: VERIFY has status %d and state %d", s.c.a.name, statusOf(reply), state.Bits)
			decided(pending)
		}
	})
}

// rollback returns all messages. The client sends no ROLLBACK for a transaction of an earlier connection.
func (s *openmqSession) rollback(then func()) {
	s.c.call(s.packet(openmq.Stop), func(reply *openmq.Packet) {
		if reply == nil {
			then()
			return
		}
		var unread []byte
		for _, d := range s.buffer {
			unread = openmq.AppendAck(unread, d.ack)
		}
		for i, body := range [...][]byte{unread, s.consumed} {
			if p := s.withTx(openmq.Redeliver); len(body) > 0 {
				p.Properties.AddBool("JMQSetRedelivered", i == 1)
				p.Items.Transaction, p.Body = s.tx, body
				s.c.tell(p)
			}
		}
		s.buffer = nil
		s.replenish()
		s.c.tell(s.packet(openmq.Start))
		if !s.stale {
			s.c.tell(s.withTx(openmq.RollbackTransaction))
		}
		then()
	})
}

// reopenConsumer is the client's reaction to a commit that was refused with StatusGone. If the connection is lost
// meanwhile, the reconnect recreates the consumer.
func (s *openmqSession) reopenConsumer(then func()) {
	s.c.w.count("Open MQ: commit refused")
	step := func(p *openmq.Packet, next func(*openmq.Packet)) {
		s.c.call(p, func(reply *openmq.Packet) {
			if statusOf(reply) == openmq.StatusOK {
				next(reply)
				return
			}
			if reply != nil {
				s.c.hangUp()
			}
			then()
		})
	}
	step(s.packet(openmq.Stop), func(*openmq.Packet) {
		remove := s.c.packet(openmq.DeleteConsumer)
		remove.Properties.AddLong("JMQConsumerID", s.consumer)
		remove.Body = s.last[:]
		s.buffer = nil
		s.exhausted = false
		step(remove, func(*openmq.Packet) {
			s.c.tell(s.withTx(openmq.RollbackTransaction))
			step(s.addConsumer(), func(reply *openmq.Packet) {
				s.consumer, _ = reply.Properties.Long("JMQConsumerID")
				s.c.tell(s.packet(openmq.Start))
				then()
			})
		})
	})
}
