package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
)

// This file defends applications against a fault of plain Qpid JMS. A commit() that follows a failover turns into a
// rollback. Unlike rollback(), it releases the consumer's prefetched messages but leaves them in the consumer's queue.
// The application then receives and commits these stale copies, and the broker hears nothing of it.
//
// Such a rollback can be recognised: it ends the first transaction of an AMQP session, it declares another one, and it
// leaves a consumer with credit, which rollback() always drains first. The stale copies are dropped only if the
// connection or the consumer ends, so the broker ends one of them before it answers.

// qpidCoordinator begins the name of the coordinator link of Qpid JMS.
const qpidCoordinator = "qpid-jms:coordinator:"

const staleReason = "after a failover, plain Qpid JMS would deliver this consumer's prefetched messages twice: " +
	"use OncemqConnectionFactory or jms.prefetchPolicy.all=0"

// staleWatch is what the defence knows about one consumer.
type staleWatch struct {
	// prefetches: it has had credit for several messages. redelivered: it was given a message for a second time.
	prefetches, redelivered bool
	// enlisted: it has settled a delivery in a transaction.
	enlisted bool
}

// watchForStale starts the defence for a session whose coordinator link is attached.
func watchForStale(s *session, l *engine.Link) {
	s.firstTx = strings.HasPrefix(l.Name(), qpidCoordinator)
}

// credit is the link credit that may be used now. A consumer that seems to have failed over keeps one credit until its
// session's first discharge, because a full prefetch would look like a drained link.
func (k *consumer) credit() uint32 {
	credit := k.link.Credit()
	if credit > 0 && k.s.firstTx && k.stale.prefetches && k.stale.redelivered && !k.drain.on {
		return credit - 1
	}
	return credit
}

// undrained ends the watch at a session's first discharge. For a rollback, it returns the consumers in the transaction
// that still have credit.
func (c *Conn) undrained(s *session, rollback bool) (found []*consumer) {
	if !s.firstTx {
		return nil
	}
	s.firstTx = false
	c.onWindow(s.eng) // the credit that was kept back is free
	for _, k := range inOrder(c.consumers) {
		if rollback && k.s == s && k.stale.enlisted && k.link.Credit() > 0 {
			found = append(found, k)
		}
	}
	return found
}

// dropStale makes the client drop its stale copies. Call it before answering the discharge of t.
//
// Closing the connection is the better way, because the client reconnects by itself. But that would interrupt other
// sessions' transactions, whose commits would close it again, without end. In that case only the consumer is closed.
func (c *Conn) dropStale(t *tx) {
	if len(t.undrained) == 0 {
		return
	}
	continues, busy := false, false
	for _, other := range c.txs {
		continues = continues || other.coordinator == t.coordinator
		busy = busy || other.count() > 0 || other.phase == txDeciding
	}
	for _, k := range t.undrained {
		switch {
		case !continues, k.detached, k.link.Unsettled() == 0: // the session is closing, or nothing is prefetched
		case busy:
			c.detach(k.link, amqp.Error{Condition: amqp.ErrCondDetachForced, Description: staleReason})
		default:
			c.force(staleReason, command.EndForced)
			return
		}
	}
}
