package gatewaytest

import (
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/selector"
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
	n.settle()
	if !c.wire.over {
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
	if n.driver.RedeliversInClient {
		c.expect("")
		n.fails(c.Commit(), ErrRolledBack)
		c.expect("1*")
	} else {
		c.expect("1*")
		n.fails(c.Commit(), ErrRolledBack)
	}
	n.transferred(false)
}

// acceptAll settles messages until no more arrive, and returns their number.
func (c client) acceptAll() (count int) {
	c.n.t.Helper()
	for batch := c.Received(); len(batch) > 0 && count < 100; batch = c.Received() {
		for _, m := range batch {
			c.n.ok(c.Settle(m, command.Accepted))
			count++
		}
	}
	return count
}

// timedOutJob leaves a client in a transaction that has timed out after the first of three messages, and has then
// taken all that it could get. A second failure would make a dead letter of a message.
func (n *node) timedOutJob() client {
	n.t.Helper()
	n.operate(&command.PolicyPut{Pattern: "in", Values: []command.PolicyValue{{Setting: command.MaxFailures, Number: 2}}})
	n.fill("in", "1", "2", "3")
	c := n.consumer("in", 100)
	first := c.expect("1 2 3")
	n.ok(c.Begin())
	n.ok(c.Settle(first[0], command.Accepted))
	n.wait(txIdle + time.Second)
	n.ok(c.Settle(first[1], command.Accepted))
	n.ok(c.Settle(first[2], command.Accepted))
	if n.driver.RedeliversInClient {
		c.expect("")
	} else if count := c.acceptAll(); count != 1 {
		n.t.Fatalf("%d messages came again in the same transaction, want only the first", count)
	}
	return c
}

func workAfterATimeoutFailsOnce(n *node) {
	c := n.timedOutJob()
	n.fails(c.Commit(), ErrRolledBack)
	c.expect("1* 2* 3*")
	n.depth("in", 3)
}

func forgottenWorkAfterATimeoutReturns(n *node) {
	c := n.timedOutJob()
	n.wait(txTotal + time.Second)
	if n.driver.RedeliversInClient { // it has lost its consumer
		n.consumer("in", 100).expect("1* 2* 3*")
		return
	}
	if count := c.acceptAll(); count != 3 {
		n.t.Fatalf("%d messages came back, want 3", count)
	}
	n.ok(c.Rollback())
	n.depth("in", 3)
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
	c := n.dial()
	n.ok(c.Begin())
	n.ok(c.Send("q", text(txBytes*2/3)))
	_ = c.Send("q", text(txBytes*2/3))
	n.fails(c.Commit(), ErrRolledBack)
	n.ok(c.Begin())
	n.ok(c.Send("q", text(txBytes*2/3)))
	n.ok(c.Commit())
	n.depth("q", 1)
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
	n.log.capacity = command.CapacityFull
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

func fullQueueHoldsOnlyItsSends(n *node) {
	c := n.dial()
	n.sendBesideFullQueues(func(queue string) error { return c.Send(queue, "m") })
}

func fullQueueHoldsOnlyItsCommits(n *node) {
	c := n.dial()
	n.sendBesideFullQueues(func(queue string) error {
		n.ok(c.Begin())
		if err := c.Send(queue, "m"); err != nil {
			return err
		}
		return c.Commit()
	})
}

// sendBesideFullQueues fills two queues that hold their senders. A pooled session that has done so may next serve the
// worker that empties them, so it must still be able to send elsewhere.
func (n *node) sendBesideFullQueues(send func(queue string) error) {
	n.operate(&command.PolicyPut{Pattern: "full.#", Values: []command.PolicyValue{
		{Setting: command.MaxMessages, Number: 2}, {Setting: command.WhenFull, Number: command.FullHold},
	}})
	for _, queue := range []string{"full.a", "full.a", "other", "full.b", "full.b", "other"} {
		n.ok(send(queue))
		n.wait(300 * time.Millisecond)
	}
	n.fails(send("full.a"), ErrNoAnswer)
	n.fails(n.dial().Send("full.a", "m"), ErrNoAnswer)
	n.wait(time.Second)
	n.depth("full.a", 2)
	n.depth("other", 2)
}

func fullTargetHoldsOnlyItsSends(n *node) {
	n.sendBesideFullTarget(func(c client) error { return c.Send("orders", "m") })
}

func (n *node) commitOrder(c client) error {
	n.ok(c.Begin())
	if err := c.Send("orders", "m"); err != nil {
		return err
	}
	return c.Commit()
}

func fullTargetHoldsOnlyItsCommits(n *node) {
	n.sendBesideFullTarget(n.commitOrder)
	reader := n.dialAs(user) // its session has to empty the target, so it does not wait for it
	n.ok(reader.Consume("check", 1))
	for range 2 {
		n.ok(n.commitOrder(reader))
		n.wait(300 * time.Millisecond)
	}
}

func overfullTargetHoldsItsSenders(n *node) {
	other := n.dial()
	for range 1004 {
		n.ok(other.Send("check", "m"))
	}
	n.routeToHoldingTarget()
	loader, sender, patient := n.dialAs(user), n.dialAs(user), n.dialAs(user)
	n.ok(n.commitOrder(loader))
	n.ok(sender.Send("orders", "m"))
	n.ok(patient.Send("orders", "m"))
	n.wait(3 * time.Second)
	n.ok(n.dial().Send("orders", "m"))
	n.fails(n.commitOrder(loader), ErrNoAnswer)
	n.fails(sender.Send("orders", "m"), ErrNoAnswer)
	n.depth("check", 1007)
	n.wait(20 * time.Second) // the hold ends, because the sender may be the target's own worker
	n.ok(patient.Send("orders", "m"))
	n.operate(&command.QueuePurge{Name: "check"})
	n.wait(time.Second)
	n.ok(patient.Send("orders", "m"))
}

// routeToHoldingTarget adds a route that takes only one user's messages, to a queue with room for two.
func (n *node) routeToHoldingTarget() {
	n.setAccess(command.Limits{}, use("orders"), use("check"))
	n.operate(&command.QueueCreate{Name: "orders"})
	n.operate(&command.QueueCreate{Name: "check"})
	n.operate(&command.PolicyPut{Pattern: "check", Values: []command.PolicyValue{
		{Setting: command.MaxMessages, Number: 2}, {Setting: command.WhenFull, Number: command.FullHold},
	}})
	byUser, err := selector.Parse("JMSXUserID = '" + user + "'")
	n.ok(err)
	route := command.Route{Name: "r", From: "orders", To: "check"}
	n.operate(&command.RoutePut{Route: route, Filter: byUser.AppendTo(nil)})
}

func (n *node) sendBesideFullTarget(send func(client) error) {
	n.routeToHoldingTarget()
	shop, worker := n.dialAs(user), n.dial()
	for range 3 { // the last one finds the target full
		n.ok(send(shop))
		n.wait(300 * time.Millisecond)
	}
	for range 3 {
		n.ok(send(worker))
		n.wait(300 * time.Millisecond)
	}
	n.operate(&command.QueuePurge{Name: "check"})
	n.wait(time.Second)
	for range 3 {
		n.ok(send(shop))
		n.wait(300 * time.Millisecond)
	}
	n.fails(send(shop), ErrNoAnswer)
	n.depth("check", 3)
	n.depth("orders", 3)

	// A sender may belong to a worker that consumes over another connection, so it only pauses.
	pooled := n.dialAs(user)
	for range 2 {
		n.ok(send(pooled))
		n.wait(1500 * time.Millisecond)
	}
	n.ok(send(pooled))
	n.wait(300 * time.Millisecond)
	n.fails(send(pooled), ErrNoAnswer)
}
