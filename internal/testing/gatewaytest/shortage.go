package gatewaytest

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// With smallBudget, in bytes, memory is not short, and the allowance of an address is that many messages.
const (
	smallBudget = 512 << 10
	allowance   = 8
)

// runShort fills the queue "in" well beyond its allowance, and then reports the node's room.
func (n *node) runShort(disk command.Capacity, memory uint64) {
	n.fill("in", slices.Repeat([]string{"order"}, 5*allowance)...)
	n.deliver(n.log.Report(disk, memory))
}

// pass accepts a message and sends texts in one transaction.
func (c client) pass(m Message, queue string, texts ...string) error {
	c.n.t.Helper()
	c.n.ok(c.Begin())
	for _, text := range texts {
		c.n.ok(c.Send(queue, text))
	}
	c.n.ok(c.Settle(m, command.Accepted))
	return c.Commit()
}

func heaviestAddressWaitsFirst(n *node) {
	n.fill("other", slices.Repeat([]string{"old"}, 2*allowance)...)
	n.runShort(command.CapacityLow, smallBudget)
	n.fails(n.dial().Send("in", "more"), ErrNoAnswer)
	if w, _ := n.log.Machine.Watch("in", 0); !w.Heaviest || !w.HeldBack {
		n.t.Errorf("the queue is not named as the cause: %+v", w)
	}
	n.fill("other", slices.Repeat([]string{"new"}, allowance)...)
	n.fails(n.dial().Send("other", "more"), ErrNoAnswer)
	n.consumer("other", 100).acceptAll()
	n.ok(n.dial().Send("other", "again"))
	n.depth("in", 5*allowance)
}

func workerDrainsAFullCluster(n *node) {
	n.runShort(command.CapacityFull, 1)
	worker, reader := n.consumer("in", 100), n.consumer("out", 5000)
	for _, m := range worker.Received() {
		n.ok(worker.pass(m, "out", text(1000), text(1000)))
		reader.acceptAll()
		n.wait(300 * time.Millisecond)
	}
	n.depth("in", 0)
	n.depth("out", 0)
}

// The worker sends over a connection of its own, as a bridge does.
func plainWorkerDrainsAFullCluster(n *node) {
	n.runShort(command.CapacityFull, 1)
	worker, reader := n.consumer("in", 100), n.consumer("out", 5000)
	sender := n.dial()
	for _, m := range worker.Received() {
		n.ok(sender.Send("out", text(1000)))
		n.ok(worker.Settle(m, command.Accepted))
		reader.acceptAll()
		n.wait(300 * time.Millisecond)
	}
	n.depth("in", 0)
	n.fails(n.dial().Send("unread", "1"), ErrNoAnswer)
}

func workerRequeuesInAFullCluster(n *node) {
	n.runShort(command.CapacityOK, 1)
	worker := n.consumer("in", 100)
	held := worker.Received()
	n.ok(worker.pass(held[0], "in", "order, again"))
	n.ok(worker.pass(held[1], "in", "order, again"))
	n.fails(worker.pass(held[2], "in", "one", "two"), ErrRolledBack)
	n.depth("in", 5*allowance)
}

func growingWorkerPauses(n *node) {
	n.runShort(command.CapacityLow, smallBudget)
	worker := n.consumer("in", 100)
	held := worker.Received()
	n.ok(worker.pass(held[0], "in", "one", "two"))
	n.wait(2 * time.Second)
	n.ok(worker.pass(held[1], "in", "one", "two"))
	n.ok(worker.Begin())
	err := worker.Send("in", "one")
	if err == nil { // the protocol does not wait for a send in a transaction
		err = worker.Commit()
	}
	n.fails(err, ErrNoAnswer)
}

func exhaustedDiskStopsWorkers(n *node) {
	n.runShort(command.CapacityFull, smallBudget)
	n.log.exhausted = true
	n.consumer("out", 100)
	n.fails(n.consumer("in", 100).Send("out", "1"), ErrNoAnswer)
}

func workerOverdrawsItsQuota(n *node) {
	n.setAccess(command.Limits{Quotas: command.Quotas{StoredBytes: 10_000}}, use("in"), use("out"))
	worker, reader := n.dialAs(user), n.consumer("out", 100)
	for range 3 {
		n.ok(worker.Send("in", text(3000)))
	}
	n.fails(n.dialAs(user).Send("out", text(8000)), ErrLimit)
	n.ok(worker.Consume("in", 100))
	held := worker.Received()
	n.ok(worker.pass(held[0], "out", text(8000)))
	reader.acceptAll()
	n.ok(worker.Send("out", text(8000)))
	n.fails(worker.pass(held[1], "out", text(10_000)), ErrRolledBack)
}
