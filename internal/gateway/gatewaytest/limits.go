package gatewaytest

import (
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

func text(size int) string { return strings.Repeat("x", size) }

func eachActionIsChecked(n *node) {
	n.fill("theirs", "secret")
	n.setAccess(command.Limits{}, use("mine"))
	c := n.dialAs(user)
	n.fails(c.Send("theirs", "1"), ErrDenied)
	n.fails(c.Consume("theirs", 5), ErrDenied)
	_, err := c.Browse("theirs")
	n.fails(err, ErrDenied)
	n.depth("theirs", 1)
	n.ok(c.Send("mine", "1"))
	n.ok(c.Consume("mine", 5))
	c.expect("1")
}

func denialWaitsForABarrier(n *node) {
	n.setAccess(command.Limits{}, use("mine"))
	c := n.dialAs(user)
	n.log.stalled = true
	n.fails(c.Send("theirs", "1"), ErrNoAnswer)
}

// A grant is committed, and this replica has not applied it yet (C16).
func staleDenialIsNeverSent(n *node) {
	n.setAccess(command.Limits{}, use("mine"))
	c := n.dialAs(user)
	n.log.stalled = true
	n.setAccess(command.Limits{}, use("mine"), use("theirs"))
	n.fails(c.Send("theirs", "1"), ErrNoAnswer)
	n.log.stalled = false
	if n.settle(); !c.wire.over {
		n.depth("theirs", 1) // the adapter asked the log first, and so saw the grant
	} else if len(c.wire.down) > 0 {
		n.t.Fatalf("the broker wrote %q before it closed the connection", c.wire.down)
	}
	n.ok(n.dialAs(user).Send("theirs", "1"))
}

func revocationCloses(n *node) {
	n.setAccess(command.Limits{}, use("a"), use("b"))
	c := n.dialAs(user)
	n.ok(c.Consume("a", 5))
	n.setAccess(command.Limits{}, use("b"))
	n.fill("a", "1")
	n.fails(c.Err(), ErrClosed)
	c.expect("")
}

func idleTransactionExpires(n *node) {
	c := n.dial()
	n.ok(c.Begin())
	n.wait(txTotal + time.Second) // the time-outs start with the first operation
	n.ok(c.Send("q", "1"))
	n.ok(c.Commit())

	c = n.transfer()
	n.wait(txIdle + time.Second)
	c.expect("1*")
	n.fails(c.Commit(), ErrRolledBack)
	n.transferred(false)
}

func longTransactionExpires(n *node) {
	c := n.dial()
	n.ok(c.Begin())
	for range txTotal/time.Second + 2 {
		_ = c.Send("q", "x") // the last ones may be refused
		n.wait(time.Second)
	}
	n.fails(c.Commit(), ErrRolledBack)
	n.depth("q", 0)
}

func transactionMemoryIsLimited(n *node) {
	first, second := n.dial(), n.dial()
	n.ok(first.Begin())
	n.ok(first.Send("q", text(txBytes*2/3)))
	n.ok(second.Begin())
	_ = second.Send("q", text(txBytes*2/3))
	n.fails(second.Commit(), ErrRolledBack)
	n.ok(first.Commit())
	n.depth("q", 1)
	n.ok(second.Begin())
	n.ok(second.Send("q", text(txBytes*2/3)))
	n.ok(second.Commit())
}

func messageSizeIsLimited(n *node) {
	n.setAccess(command.Limits{MessageBytes: 1000}, use("q"))
	c := n.dialAs(user)
	n.fails(c.Send("q", text(1001)), ErrLimit)
	n.ok(c.Send("q", "small"))
	n.depth("q", 1)
}

func linksAreLimited(n *node) {
	n.setAccess(command.Limits{Links: 2}, use("q"))
	c := n.dialAs(user)
	n.ok(c.Consume("q", 1))
	n.ok(c.Consume("q", 1))
	n.fails(c.Consume("q", 1), ErrLimit)
}

func fullClusterRefusesSends(n *node) {
	c := n.dial()
	n.ok(c.Send("q", "1"))
	n.log.room = command.RoomFull
	n.fails(c.Send("q", "2"), ErrLimit)
	reader := n.consumer("q", 5)
	n.ok(reader.Settle(reader.expect("1")[0], command.Accepted))
	n.depth("q", 0)
}

func backlogWithholdsCredit(n *node) {
	c := n.dial()
	n.log.backlog = gateway.MaxBacklog + 1
	n.fails(c.Send("q", "1"), ErrNoAnswer)
	n.depth("q", 0)
	n.log.backlog = 0
	n.wait(time.Second)
	n.ok(c.Send("q", "2"))
}
