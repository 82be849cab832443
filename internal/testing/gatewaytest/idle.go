package gatewaytest

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
)

// idleWorker returns a client with a producer and a consumer of q, whose last message was some time ago.
func (n *node) idleWorker(body string) client {
	c := n.consumer("q", 5)
	n.ok(c.Send("q", body))
	for _, m := range c.Received() {
		n.ok(c.Settle(m, command.Accepted))
	}
	n.depth("q", 0)
	n.wait(5 * time.Second)
	return c
}

func idleConnectionIsNotTicked(n *node) {
	c := n.idleWorker("1")
	before := c.wire.ticks
	n.wait(50 * time.Second)
	if ticks := c.wire.ticks - before; ticks > 1 {
		n.t.Errorf("it was ticked %d times", ticks)
	}
}

func cutOffNodeClosesAnIdleConnection(n *node) {
	c := n.idleWorker("1")
	n.log.noLease, n.log.stalled = true, true
	n.wait(7 * time.Second)
	if !c.wire.conn.Done() {
		n.t.Error("the connection is still open")
	}
}

func lagWithdrawsAnIdleConsumersCredit(n *node) {
	c := n.idleWorker("1")
	n.log.lag = 3 * time.Second
	n.wait(1100 * time.Millisecond)
	n.fill("q", "2")
	n.log.lag = 0
	if q, _ := n.log.Machine.Queue("q"); q.InFlight != 0 {
		n.t.Fatal("the consumer of a lagging node got a message")
	}
	n.wait(1100 * time.Millisecond)
	if q, _ := n.log.Machine.Queue("q"); q.InFlight != 1 {
		n.t.Fatal("the consumer has not got its credit back")
	}
	c.expect("2")
}

func idleConnectionShedsItsBuffers(n *node) {
	n.idleWorker(text(3 * budget.Grain))
	if kept := n.gateway.Budget().Usage()[budget.Buffers].Bytes; kept != 0 {
		n.t.Errorf("it keeps %d bytes", kept)
	}
}
