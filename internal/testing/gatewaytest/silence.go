package gatewaytest

import (
	"bytes"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
)

// SilenceLimit is how long the clients of RunSilence may be silent. It is shorter than the time for which the gateway
// waits to open a connection.
const SilenceLimit = 3 * time.Second

// RunSilence checks when a protocol's silent clients are dropped. The driver's connections must have SilenceLimit from
// their first request on. request is one that an open connection answers at once, however often it is repeated.
func RunSilence(t *testing.T, driver Driver, request []byte) {
	for name, check := range map[string]func(*node){
		"limit counts from the last input": silenceCountsFromTheLastInput,
		"sign of life restarts it":         signOfLifeRestartsTheSilence,
		"waiting for the log is excused":   waitingForTheLogIsExcused,
		"waiting for memory is excused":    waitingForMemoryIsExcused,
		"held and audible is not excused":  heldClientWhoseHeartbeatsWouldBeSeenIsNotExcused,
		"unread answers are no excuse":     func(n *node) { unreadAnswersAreNoExcuse(n, request) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t, driver)
			check(n)
			n.close()
		})
	}
}

// isOpen checks that the node has not ended the connection.
func (w *Wire) isOpen() {
	w.n.t.Helper()
	if w.conn.Done() {
		w.n.t.Fatalf("the connection has ended: %s", w.EndReason())
	}
}

// endsAtTheLimit checks that the node drops a client that is silent from now on. It allows a second either way, because
// some adapters look only that often.
func (w *Wire) endsAtTheLimit() {
	w.n.t.Helper()
	w.n.wait(SilenceLimit - time.Second - 100*time.Millisecond)
	w.isOpen()
	w.n.wait(2*time.Second + 200*time.Millisecond)
	if ending := w.conn.Ending(); ending.Cause != command.EndSilent || ending.Reason == gateway.ByPeer {
		w.n.t.Errorf("the ending of a silent client is %+v", ending)
	}
}

func silenceCountsFromTheLastInput(n *node) {
	c := n.dial()
	for range 3 {
		n.wait(SilenceLimit * 2 / 3)
		n.ok(c.Send("q", "1"))
	}
	c.wire.endsAtTheLimit()
}

func signOfLifeRestartsTheSilence(n *node) {
	c := n.dial()
	c.wire.StayAlive(3 * SilenceLimit)
	c.wire.conn.NoteAlive(n.now)
	c.wire.endsAtTheLimit()
}

func waitingForTheLogIsExcused(n *node) {
	n.log.stalled = true
	w := n.newWire(gateway.Anonymous)
	_, err := n.driver.Dial(w, "client")
	n.fails(err, ErrNoAnswer)
	w.conn.Tick(n.now) // a host may tick at any time, and that starts the timers of the adapter
	n.wait(SilenceLimit * 3 / 2)
	w.isOpen()
	n.log.stalled = false
	n.settle()
	w.endsAtTheLimit()
}

func waitingForMemoryIsExcused(n *node) {
	n.limitMemory()
	slow, waiting := n.stalledSender(), n.dial()
	n.fails(waiting.Send("q", text(large)), ErrNoAnswer)
	slow.wire.StayAlive(2 * SilenceLimit)
	n.waitFor(budget.Input, 1)
	waiting.wire.isOpen()
	slow.wire.cut()
	n.depth("q", 1)
	waiting.wire.endsAtTheLimit()
}

func heldClientWhoseHeartbeatsWouldBeSeenIsNotExcused(n *node) {
	n.limitMemory()
	n.runShort(command.CapacityLow, smallBudget)
	c := n.dial()
	n.fails(c.Send("in", text(large)), ErrNoAnswer)
	c.wire.conn.NoteAudible(true)
	c.wire.StayAlive(2 * SilenceLimit)
	c.wire.conn.NoteAlive(n.now)
	c.wire.endsAtTheLimit()
}

func unreadAnswersAreNoExcuse(n *node, request []byte) {
	const mostBytes = 16 << 20
	c := n.dial()
	c.wire.stuck = true
	requests := bytes.Repeat(request, 1+budget.Grain/len(request))
	for sent := 0; !c.wire.conn.Held(); sent += len(requests) {
		if sent > mostBytes {
			n.t.Fatal("the node takes requests without a limit")
		}
		c.wire.Exchange(requests)
	}
	c.wire.endsAtTheLimit()
}
