package gatewaytest

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// grace is longer than the time for which the state reserves a lost client's deliveries.
const grace = time.Minute

// transfer leaves a client in a transaction that moves one message from the queue in to two in the queue out.
func (n *node) transfer() client {
	n.t.Helper()
	n.fill("in", "1")
	c := n.consumer("in", 5)
	m := c.expect("1")[0]
	n.ok(c.Begin())
	n.ok(c.Settle(m, command.Accepted))
	n.ok(c.Send("out", "a"))
	n.ok(c.Send("out", "b"))
	return c
}

// transferred checks that the transaction of transfer has taken effect completely, or not at all.
func (n *node) transferred(want bool) {
	n.t.Helper()
	if want {
		n.depth("in", 0)
		n.depth("out", 2)
		return
	}
	n.depth("in", 1)
	n.depth("out", 0)
}

func (c client) expectOutcome(want command.TxOutcome) {
	c.n.t.Helper()
	got, err := c.LastOutcome()
	c.n.ok(err)
	if got != want {
		c.n.t.Fatalf("the outcome is %v, want %v", got, want)
	}
}

func commitIsAtomic(n *node) {
	c, reader := n.transfer(), n.consumer("out", 5)
	n.transferred(false)
	reader.expect("")
	n.ok(c.Commit())
	n.transferred(true)
	reader.expect("a b")
}

func rollbackUndoesEverything(n *node) {
	c := n.transfer()
	n.ok(c.Rollback())
	n.transferred(false)
	c.expect("1*")
}

func commitWaitsForTheLog(n *node) {
	c := n.transfer()
	n.log.stalled = true
	n.fails(c.Commit(), ErrNoAnswer)
	n.log.stalled = false
	n.transferred(true)
}

func refusedSendFailsTheCommit(n *node) {
	n.setAccess(command.Limits{MessageBytes: 1000}, use("q"))
	c := n.dialAs(user)
	n.ok(c.Begin())
	n.ok(c.Send("q", "small"))
	_ = c.Send("q", text(2000)) // a protocol need not answer a send within a transaction
	n.fails(c.Commit(), ErrRolledBack)
	n.depth("q", 0)
}

func lostConnectionRollsBack(n *node) {
	n.transfer().wire.cut()
	n.wait(grace)
	n.transferred(false)
	n.consumer("in", 5).expect("1*")
}

func preparedOutlivesItsConnection(n *node) {
	c := n.transfer()
	n.ok(c.Prepare("xid"))
	c.wire.cut()
	n.wait(grace)
	other := n.consumer("in", 5)
	other.expect("")
	n.depth("out", 0)
	n.ok(other.Resolve("xid", true))
	n.transferred(true)
}

func sendWaitsForTheLog(n *node) {
	c := n.dial()
	n.ok(c.Send("q", "1"))
	n.log.stalled = true
	n.fails(c.Send("q", "2"), ErrNoAnswer)
	n.log.stalled = false
	n.depth("q", 2)
}

func lostAnswerIsFound(n *node) {
	c := n.transfer()
	c.wire.deaf = true
	n.fails(c.Commit(), ErrNoAnswer)
	c.wire.cut()
	c.reconnect().expectOutcome(command.TxCommitted)
	n.transferred(true)
}

// A commit that is stuck in the old connection must not contradict the answer that the client has got since.
func rolledBackIsFinal(n *node) {
	c := n.transfer()
	c.wire.delayed = true
	n.fails(c.Commit(), ErrNoAnswer)
	next := c.reconnect()
	next.expectOutcome(command.TxRolledBack)
	c.wire.delayed = false
	n.transferred(false)
	next.expectOutcome(command.TxRolledBack)
}
