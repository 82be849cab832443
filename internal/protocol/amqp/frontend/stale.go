package frontend

import "github.com/oncemq/oncemq/internal/protocol/amqp"

// This file defends applications against a fault of plain Qpid JMS. A commit() that follows a failover turns into a
// rollback. Unlike rollback(), it releases the consumer's prefetched messages but leaves them in the consumer's queue.
// The application then receives and commits these stale copies, and the broker hears nothing of it.
//
// Such a rollback can be recognised: it ends the first transaction of an AMQP session, it declares another one, and it
// leaves a consumer with credit, which rollback() always drains first. The stale copies are dropped only if the
// connection or the consumer ends, so the broker ends one of them before it answers.

// qpidCoordinator starts the name of Qpid JMS's coordinator links.
const qpidCoordinator = "qpid-jms:coordinator:"

const staleReason = "after a failover, plain Qpid JMS would deliver this consumer's prefetched messages twice: " +
	"use OncemqConnectionFactory or jms.prefetchPolicy.all=0"

// staleWatch is what this defence records about one consumer.
type staleWatch struct {
	// prefetches is set once the consumer has had credit for several messages.
	prefetches bool
	// enlisted is set once the consumer has settled a delivery in a transaction.
	enlisted bool
}

// usableCredit returns the link credit that may be used now. For a consumer that seems to have failed over, one
// credit stays unused until its session's first discharge, because a full prefetch would look like a drained
// link.
func (k *receiver) usableCredit() uint32 {
	credit := k.Credit()
	if credit > 0 && k.s.firstTx && k.stale.prefetches && k.gw.Redelivered() && !k.gw.Draining() {
		return credit - 1
	}
	return credit
}

// undrained ends the watch at a session's first discharge. For a rollback, it returns the transaction's
// consumers that still have credit.
func (s *session) undrained(rollback bool) (found []*receiver) {
	if !s.firstTx {
		return nil
	}
	s.firstTx = false
	s.gw.WindowOpened() // the unused credit is available again
	for _, consumer := range s.gw.Consumers() {
		if k := consumer.Port().(*receiver); rollback && k.stale.enlisted && k.Credit() > 0 {
			found = append(found, k)
		}
	}
	return found
}

// dropStale makes the client drop its stale copies. Call it before answering the discharge.
//
// Closing the connection is better, because the client then reconnects by itself. But that would interrupt
// other sessions' transactions, whose commits would close the connection again, endlessly. If there are any,
// only the consumer is closed.
func (x *transaction) dropStale() {
	if len(x.undrained) == 0 {
		return
	}
	gw := x.coordinator.c.gw
	continues := false
	busy := false
	for _, other := range gw.Transactions() {
		continues = continues || transactionOf(other).coordinator == x.coordinator
		busy = busy || other.Operations() > 0 || other.Deciding()
	}
	for _, k := range x.undrained {
		switch {
		case !continues, k.gw.Detached(), k.Unsettled() == 0: // the session is closing, or nothing is prefetched
		case busy:
			k.fail(refuse(amqp.ErrCondDetachForced, staleReason))
		default:
			gw.Force(staleReason)
			return
		}
	}
}
