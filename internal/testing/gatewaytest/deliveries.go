package gatewaytest

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func onlyFailuresCount(n *node) {
	n.fill("q", "1")
	c := n.consumer("q", 5)
	n.ok(c.Settle(c.expect("1")[0], command.Released))
	n.ok(c.Settle(c.expect("1")[0], command.Modified))
	n.ok(c.Settle(c.expect("1*")[0], command.Accepted))
	n.depth("q", 0)
}

func closeReturnsInOrder(n *node) {
	n.fill("q", "1", "2", "3", "4")
	c := n.consumer("q", 3)
	n.ok(c.Settle(c.expect("1 2 3")[1], command.Accepted))
	n.ok(c.Close())
	n.consumer("q", 5).expect("1 3 4")
}

// Otherwise a crash after the answer would count failures, or keep the messages reserved (C6, C8).
func closeWaitsForTheLog(n *node) {
	n.fill("q", "1", "2")
	c := n.consumer("q", 2)
	c.expect("1 2")
	n.log.stalled = true
	n.fails(c.Close(), ErrNoAnswer)
	n.log.stalled = false
	n.consumer("q", 2).expect("1 2")
}

// stuckConsumer returns a consumer whose socket has taken message 1, and takes nothing more. The state has also
// dispatched message 2 to it.
func (n *node) stuckConsumer() client {
	n.t.Helper()
	c := n.consumer("q", 5)
	c.wire.stuck = true
	n.fill("q", "1", "2")
	if q, _ := n.log.Machine.Queue("q"); q.InFlight != 2 {
		n.t.Fatalf("%d messages were dispatched, want 2", q.InFlight)
	}
	return c
}

// The client may have seen only what was written (C8).
func unwrittenIsNotAFailure(n *node) {
	n.stuckConsumer().wire.cut()
	n.wait(grace)
	n.consumer("q", 5).expect("1* 2")
}

func stuckSocketGivesWay(n *node) {
	n.stuckConsumer()
	other := n.consumer("q", 5)
	other.expect("")
	n.wait(4 * time.Second)
	other.expect("2")
}

// A lagging replica must not report an empty queue [4.6].
func drainWaitsForTheLog(n *node) {
	writer, c := n.dial(), n.consumer("q", 0)
	n.ok(writer.Send("q", "1"))
	n.ok(c.Drain(5))
	c.expect("1")
	n.log.stalled = true
	n.fails(writer.Send("q", "2"), ErrNoAnswer)
	n.fails(c.Drain(2), ErrNoAnswer)
	n.log.stalled = false
	c.expect("2")
}

func browsingTakesNothing(n *node) {
	n.fill("q", "1", "2")
	holder := n.consumer("q", 1)
	holder.expect("1")
	got, err := n.dial().Browse("q")
	n.ok(err)
	if !slices.Equal(got, []string{"1", "2"}) {
		n.t.Fatalf("the browser shows %q", got)
	}
	if !slices.Equal(n.browsers, []string{"q"}) {
		n.t.Fatalf("the audit has browsers of %q", n.browsers)
	}
	n.consumer("q", 5).expect("2")
}

// The old connection's node proposes a send before it learns that the client has moved on [1.4].
func oldConnectionChangesNothing(n *node) {
	c := n.dial()
	n.ok(c.Send("q", "1"))
	n.log.stalled = true
	n.fails(c.Send("q", "late"), ErrNoAnswer)
	late := n.log.records
	n.log.stalled, n.log.records = false, nil
	next := c.reconnect()
	n.log.records = late
	n.depth("q", 1)
	n.fails(c.Err(), ErrClosed)
	n.ok(next.Send("q", "2"))
}

func noDeliveryWithoutALease(n *node) {
	c := n.consumer("q", 5)
	n.log.noLease = true
	n.fill("q", "1")
	n.wait(time.Second)
	c.expect("")
	n.log.noLease = false
	c.expect("1")
}

// The node's next epoch brings a lease, possibly before a connection has heard that its own is over [3.8].
func noDeliveryAfterTheEpoch(n *node) {
	c := n.consumer("q", 5)
	n.log.noLease = true
	n.fill("q", "1")
	n.gateway.EpochEnded()
	n.log.noLease = false
	c.expect("")
	c.wire.mail.EpochEnded, c.wire.mail.Reason = true, "the epoch has ended"
	n.fails(c.Err(), ErrClosed)
	c.expect("")
}

func cutOffNodeCloses(n *node) {
	c := n.consumer("q", 5)
	n.log.noLease, n.log.stalled = true, true
	n.wait(3 * time.Second)
	n.ok(c.Err())
	n.wait(4 * time.Second)
	n.fails(c.Err(), ErrClosed)
}
