package gatewaytest

import (
	"bytes"
	"compress/zlib"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
)

// A large message is well above a share of the budget. Both are in bytes.
const (
	share = 256 << 10
	large = 3 * share
)

// limitMemory replaces the gateway, which must have no connections yet, and reads sockets in pieces as a server does.
func (n *node) limitMemory() {
	memory := budget.New(budget.Limits{Input: share, Output: share, Queued: share, Message: 2 * large})
	n.gateway = gateway.NewNode(gateway.Config{Dev: true, Budget: memory, TxIdle: time.Minute}, n.log)
	n.gateway.EpochBegun(n.log.Epoch)
	n.readBytes = budget.Grain
}

// waitFor checks how many clients wait for a share, and that it exceeds its limit by about one large message at most.
func (n *node) waitFor(use budget.Use, want int) {
	n.t.Helper()
	const mostOnWire = 2 * large // core sends text as UTF-16
	if got := n.gateway.Budget().Usage()[use]; got.Waiting != want || got.Bytes > 2*share+mostOnWire {
		n.t.Fatalf("%+v, want %d waiting", got, want)
	}
}

// Deflated returns a small zlib stream whose content needs more than the whole share for input after LimitMemory.
func Deflated(tb testing.TB) []byte {
	var stream bytes.Buffer
	w := zlib.NewWriter(&stream)
	_, err := w.Write(make([]byte, large))
	if err = errors.Join(err, w.Close()); err != nil {
		tb.Fatal(err)
	}
	return stream.Bytes()
}

// ExpandInTurns checks that messages which each expand beyond the share for input reach the log one at a time.
// Each function sends one, without waiting, through a connection of its own. Call LimitMemory first.
func (b *Broker) ExpandInTurns(sends ...func()) {
	b.n.t.Helper()
	b.Stall(true)
	for i, send := range sends {
		before := b.Records()
		send()
		if proposed := b.Records() > before; proposed != (i == 0) {
			b.n.t.Errorf("client %d has proposed its message: %t", i, proposed)
		}
	}
	b.n.waitFor(budget.Input, len(sends)-1)
	b.Stall(false)
}

// QueueWithinTheShare checks that a crowd's sends to a full queue stay within the memory for them, that a connection
// with a consumer can still queue some, and that all are stored in the end. connect returns a function that sends size
// bytes to the queue "full" without waiting. Call LimitMemory first.
func (b *Broker) QueueWithinTheShare(connect func(consumes bool) (w *Wire, send func(size int))) {
	b.n.t.Helper()
	const crowd, each, size = 20, 8, 12 << 10
	b.Operate(&command.QueueCreate{Name: "full"})
	b.SetCapacity(command.CapacityLow)
	for range crowd {
		_, send := connect(false)
		for range each {
			send(size)
		}
	}
	b.Wait(3 * time.Second)
	if got := b.n.gateway.Budget().Usage()[budget.Queued].Bytes; got == 0 || got > share/2 {
		b.n.t.Errorf("the crowd has queued %d bytes", got)
	}
	worker, send := connect(true)
	send(size)
	send(size)
	if worker.Unread() > 0 {
		b.n.t.Error("the connection with a consumer is not read")
	}
	b.SetCapacity(command.CapacityOK)
	b.Wait(3 * time.Second)
	b.Depth("full", crowd*each+2)
}

// stalledSender leaves a client in the middle of a large message.
func (n *node) stalledSender() client {
	c := n.dial()
	c.wire.stallAfter = 2 * share
	n.fails(c.Send("q", text(large)), ErrNoAnswer)
	return c
}

func sendersTakeTurns(n *node) {
	n.limitMemory()
	slow := n.stalledSender()
	for range 5 {
		n.fails(n.dial().Send("q", text(large)), ErrNoAnswer)
	}
	n.ok(n.dial().Send("small", "1"))
	for range 3 { // it is slow, but moves
		n.wait(8 * time.Second)
		slow.wire.delayed, slow.wire.stallAfter = false, 64<<10
	}
	n.waitFor(budget.Input, 5)
	slow.wire.stallAfter = 0
	n.depth("q", 6)
}

func stalledSenderGivesWay(n *node) {
	n.limitMemory()
	stalled := n.stalledSender()
	n.wait(15 * time.Second)
	n.ok(stalled.Err()) // nobody has waited for it
	n.fails(n.dial().Send("q", text(large)), ErrNoAnswer)
	n.wait(12 * time.Second)
	n.depth("q", 1)
	if reason := stalled.wire.EndReason(); !strings.Contains(reason, "others waited") {
		n.t.Errorf("the connection ended with %q", reason)
	}
}

func stalledTransactionGivesWay(n *node) {
	n.limitMemory()
	first, second := n.dial(), n.dial()
	for _, c := range []client{first, second} {
		n.ok(c.Begin())
		for range 20 {
			n.ok(c.Send("batch", text(share/25)))
		}
	}
	n.fails(n.dial().Send("q", text(large)), ErrNoAnswer)
	n.wait(12 * time.Second)
	n.depth("q", 1)
	n.ok(first.Commit())
	n.fails(second.Commit(), ErrRolledBack)
}

func stalledWorkerKeepsMessagesUntilItIsIdle(n *node) {
	n.limitMemory()
	n.fill("in", "1")
	first, stalled := n.dial(), n.consumer("in", 1)
	for _, c := range []client{first, stalled} {
		n.ok(c.Begin())
		for range 20 {
			n.ok(c.Send("batch", text(share/25)))
		}
	}
	n.ok(stalled.Settle(stalled.expect("1")[0], command.Accepted))
	n.fails(n.dial().Send("q", text(large)), ErrNoAnswer)
	n.wait(12 * time.Second)
	n.depth("q", 1)
	other := n.consumer("in", 1)
	again := func() int { return len(stalled.Received()) + len(other.Received()) }
	if again() != 0 {
		n.t.Fatal("the message returned although its transaction may still be at work")
	}
	n.wait(time.Minute)
	if again() != 1 {
		n.t.Error("the message did not return after the idle time-out")
	}
}

// Small operations are progress, however few bytes they take on the wire.
func busyTransactionKeepsItsTurn(n *node) {
	n.limitMemory()
	n.fill("in", slices.Repeat([]string{"1"}, 300)...)
	idle, busy := n.dial(), n.consumer("in", 1000)
	for _, c := range []client{idle, busy} {
		n.ok(c.Begin())
		for range 16 {
			n.ok(c.Send("batch", text(share/25)))
		}
	}
	n.fails(n.dial().Send("q", text(large)), ErrNoAnswer)
	n.wait(7 * time.Second)
	for _, m := range busy.Received() {
		n.ok(busy.Settle(m, command.Accepted))
	}
	n.wait(7 * time.Second)
	n.waitFor(budget.Input, 1)
	n.ok(busy.Commit())
	n.depth("in", 0)
}

// stalledConsumer leaves a client that has stopped reading a large message, and one that waits for memory.
func (n *node) stalledConsumer() (stalled, waiting client) {
	n.limitMemory()
	stalled, waiting = n.consumer("a", 1), n.consumer("b", 1)
	stalled.wire.stuck = true
	n.fill("a", text(large))
	n.fill("b", text(large))
	n.waitFor(budget.Output, 1)
	waiting.expect("")
	return stalled, waiting
}

func consumersTakeTurns(n *node) {
	stalled, waiting := n.stalledConsumer()
	n.fill("small", "1")
	n.consumer("small", 1).expect("1")
	stalled.wire.stuck = false
	stalled.wire.conn.Wrote()
	waiting.expect(text(large))
}

func stalledConsumerGivesWay(n *node) {
	stalled, waiting := n.stalledConsumer()
	stalled.wire.StayAlive(20 * time.Second) // it reads, however slowly
	n.wait(50 * time.Second)
	n.waitFor(budget.Output, 1)
	n.wait(15 * time.Second)
	waiting.expect(text(large))
	n.depth("a", 1)
}

func heldSenderKeepsNoMemory(n *node) {
	n.limitMemory()
	n.runShort(command.CapacityLow, smallBudget)
	n.fails(n.dial().Send("in", text(large)), ErrNoAnswer)
	n.ok(n.dial().Send("out", text(large)))
}

func oversizeMessageIsRefused(n *node) {
	n.limitMemory()
	n.fails(n.dial().Send("q", text(2*large-1)), ErrLimit)
	n.depth("q", 0)
}
