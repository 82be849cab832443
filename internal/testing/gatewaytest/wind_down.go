package gatewaytest

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// windDown begins a planned move of the client's connection.
func (c client) windDown() {
	c.wire.conn.WindDown("this node is drained", c.n.now)
	c.n.settle()
}

// neverResume makes the next clients lose their deliveries with their connection.
func (n *node) neverResume() {
	if n.driver.DialWithoutResume != nil {
		n.driver.Dial = n.driver.DialWithoutResume
	}
}

func resumingClientMovesAtOnce(n *node) {
	if n.driver.DialWithoutResume == nil {
		n.t.Skip("the protocol's clients do not resume")
	}
	c := n.transfer()
	c.windDown()
	n.fails(c.Err(), ErrClosed)
}

func idleConsumerMovesAtOnce(n *node) {
	n.neverResume()
	c := n.consumer("q", 5)
	c.windDown()
	n.fails(c.Err(), ErrClosed)
}

func heldMessageIsFinishedFirst(n *node) {
	n.neverResume()
	n.fill("q", "1")
	c := n.consumer("q", 5)
	m := c.expect("1")[0]
	c.windDown()
	n.fill("q", "2")
	n.wait(2 * time.Second)
	c.expect("")
	n.consumer("q", 5).expect("2")
	n.ok(c.Settle(m, command.Accepted))
	n.wait(time.Second)
	n.fails(c.Err(), ErrClosed)
	n.depth("q", 1)
}

func openTransactionCommitsFirst(n *node) {
	n.neverResume()
	c := n.transfer()
	c.windDown()
	n.wait(2 * time.Second)
	n.ok(c.Commit())
	n.wait(time.Second)
	n.fails(c.Err(), ErrClosed)
	n.transferred(true)
}

func preparedTransactionIsDecidedFirst(n *node) {
	n.neverResume()
	c := n.transfer()
	c.windDown()
	n.ok(c.Prepare("xid"))
	n.wait(time.Second)
	n.ok(c.Resolve("xid", true))
	n.wait(time.Second)
	n.fails(c.Err(), ErrClosed)
	n.transferred(true)
}

// A client that holds a message may need more for its batch, and must not be told that the queue is empty.
func batchIsFilledFirst(n *node) {
	n.neverResume()
	n.fill("q", "1", "2")
	c := n.consumer("q", 0)
	n.ok(c.Drain(1))
	c.expect("1")
	c.windDown()
	n.ok(c.Drain(1))
	c.expect("2")
}

func moveEndsTheWait(n *node) {
	n.neverResume()
	c := n.transfer()
	c.windDown()
	c.wire.conn.Move("the time is up", n.now)
	n.fails(c.Err(), ErrClosed)
	n.transferred(false)
}
