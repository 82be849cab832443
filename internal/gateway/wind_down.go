package gateway

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

const (
	// maxPullDelay is how long a connection that winds down leaves a client's drain unanswered. It is below the time
	// after which clients take that for a fault, which is 30 s for Artemis and 60 s for Qpid JMS.
	maxPullDelay = 20 * time.Second
	// lastRequestsTime is how long it stays open after its last settlement. Some clients end a commit with a further
	// request, and a handler may send after it has acknowledged.
	lastRequestsTime = 250 * time.Millisecond
)

// windDown is a planned move that waits until the client has finished the messages that it holds. They would otherwise
// go to another consumer while their handlers still run.
type windDown struct {
	reason string // empty unless it has begun
	// prepared counts the transactions with deliveries that were prepared meanwhile, and await their decision.
	prepared int
	syncing  bool
	leaveAt  time.Time // set once all settlements are answered
}

// WindDown is Move for a client that may first finish the messages that it holds, and meanwhile gets no more. It sets
// no time limit: call Move to end the wait.
func (e *Endpoint) WindDown(reason string, now time.Time) {
	c := e.at(now)
	switch {
	case c.stopping != "":
	case c.phase != phaseOpen || !c.holds((*Consumer).losesMessagesInMove):
		e.Move(reason, now)
	default:
		c.windDown.reason = reason
		for _, k := range inOrder(c.out.consumers) {
			k.markDirty()
		}
	}
}

// losesMessagesInMove reports whether the consumer's deliveries go to others when its client moves.
//
// That is not so for a client that resumes. A temporary queue or a subscription that is not durable has no other
// consumer, so a pause would only lose more of its messages, or keep a reply from a handler.
func (k *Consumer) losesMessagesInMove() bool {
	resumes := k.s.Resumable() && !k.s.rollsBack
	isPrivate := k.reads == sourceNonDurable || k.temporary.wanted() || command.IsTemporary(k.address)
	return !resumes && !isPrivate && k.browser == nil && k.bridge == nil
}

// holds reports whether a matching consumer has a delivery that is unsettled, or part of an undecided transaction.
func (c *Conn) holds(match func(*Consumer) bool) bool {
	for _, k := range c.out.consumers {
		if match(k) && !k.presettled && k.port.Unsettled() > 0 {
			return true
		}
	}
	for t := range c.txs.working {
		if slices.ContainsFunc(t.deliveries, func(d *Delivery) bool { return match(d.k) }) {
			return true
		}
	}
	return false
}

// windsDown reports whether the consumer must get no messages now.
//
// A drain cannot simply be ended, which would tell the client that the queue is empty. So it is served if its session
// is in the middle of its work, as when it fills a batch. Any other client asks again at its next node.
func (k *Consumer) windsDown() bool {
	c := k.c
	if c.windDown.reason == "" || !k.losesMessagesInMove() {
		return false
	}
	if !k.drain.on {
		return true
	}
	inSession := func(other *Consumer) bool { return other.s == k.s && other.losesMessagesInMove() }
	return !c.holds(inSession) && c.now.Sub(k.drain.since) < maxPullDelay
}

// continueWindDown ends the connection once its client holds nothing, and has the answers to its last settlements.
func (c *Conn) continueWindDown() {
	w := &c.windDown
	switch {
	case w.reason == "" || w.syncing || c.stopping != "":
	case w.prepared > 0 || c.holds((*Consumer).losesMessagesInMove):
		w.leaveAt = time.Time{}
	case w.leaveAt.IsZero():
		w.syncing = true
		c.Sync(func() {
			w.syncing = false
			w.leaveAt = c.now.Add(lastRequestsTime)
		})
	case c.now.Before(w.leaveAt):
		c.wakeBy(w.leaveAt)
	default:
		c.moving = true
		c.stop(w.reason)
	}
}

// notePrepared keeps the connection open for the second phase. Otherwise a wind-down would always end between the two.
func (w *windDown) notePrepared(t *Tx) {
	if w.reason != "" && len(t.deliveries) > 0 && t.deliveries[0].k.losesMessagesInMove() {
		w.prepared++
	}
}

func (w *windDown) noteBranch(action command.BranchAction) {
	if w.prepared > 0 && (action == command.BranchCommit || action == command.BranchRollback) {
		w.prepared--
	}
}
