package gatewaytest

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

type directConsumer struct {
	gateway.ConsumerPort
	d *direct
}

func (directConsumer) Opened(*command.LinkOpened) {}
func (directConsumer) Credit() uint32             { return 500 }
func (directConsumer) Window() uint32             { return 500 }
func (directConsumer) Unsettled() int             { return 0 }

func (k directConsumer) Deliver(d *gateway.Delivery, _ []byte) (gateway.Transfer, error) {
	k.d.received, k.d.out = append(k.d.received, d), append(k.d.out, 0)
	return written{}, nil
}

type written struct{}

func (written) Started() bool { return true }
func (written) Written() bool { return true }
func (written) Sent() bool    { return true }
func (written) Abort() bool   { return false }

func newXANode(t *testing.T) *node {
	t.Parallel()
	return newNode(t, Driver{})
}

// consume puts count messages into the queue "in", and receives them.
func (d *direct) consume(count int) {
	d.n.t.Helper()
	for range count {
		d.send(nil, "in")
	}
	k, r := d.session.AddConsumer(gateway.ConsumerOptions{Source: gateway.Source{Address: "in"}}, directConsumer{d: d})
	if r != nil {
		d.n.t.Fatal(r.Description)
	}
	d.consumer = k
	d.n.settle()
	d.holds(count)
}

// holds checks the number of deliveries that the connection has not acknowledged.
func (d *direct) holds(want int) {
	d.n.t.Helper()
	d.n.settle()
	if len(d.received) != want {
		d.n.t.Fatalf("the consumer holds %d deliveries, want %d", len(d.received), want)
	}
}

// failedOnce checks that each delivery that the connection holds has failed exactly once.
func (d *direct) failedOnce() {
	d.n.t.Helper()
	for _, delivery := range d.received {
		if e := delivery.Envelope(); e.Count != 1 {
			d.n.t.Errorf("message %d has failed %d times, want 1", e.Ref.Message, e.Count)
		}
	}
}

// acknowledge accepts the oldest delivery in a branch.
func (d *direct) acknowledge(b *gateway.Branch) { d.n.t.Helper(); d.acknowledgeIn(b.Tx()) }

func (d *direct) acknowledgeIn(tx *gateway.Tx) {
	d.n.t.Helper()
	if r := tx.Settle(d.consumer, d.received[:1], command.Disposition{Outcome: command.Accepted}, true); r != nil {
		d.n.t.Fatal(r.Description)
	}
	d.received = d.received[1:]
}

func (d *direct) join(name string) *gateway.Branch {
	d.n.t.Helper()
	b, err := d.conn.XA().Join(xid(name))
	d.n.code(err, xaOK)
	return b
}

var (
	xaPrepare         request = (*gateway.XA).Prepare
	xaPrepareOnePhase request = (*gateway.XA).PrepareOnePhase
	xaCommit          request = (*gateway.XA).Commit
	xaOnePhase        request = (*gateway.XA).CommitOnePhase
	xaRollback        request = (*gateway.XA).Rollback
	xaForget          request = (*gateway.XA).Forget
)

func (d *direct) outcome(name string, want command.TxOutcome) {
	d.n.t.Helper()
	var got command.TxOutcome
	d.conn.XA().Outcome(xid(name), func(outcome command.TxOutcome, _ *gateway.XAError) { got = outcome })
	d.n.settle()
	if got != want {
		d.n.t.Fatalf("the outcome is %v, want %v", got, want)
	}
}

// isEmpty checks that the node keeps nothing of any transaction once all time-outs have passed.
func (n *node) isEmpty() {
	n.t.Helper()
	n.wait(txTotal + txIdle + 2*time.Second)
	if bytes, open := n.heldBytes(), n.gateway.Stats().Transactions; bytes != 0 || open != 0 {
		n.t.Fatalf("the node still has %d transactions and %d bytes", open, bytes)
	}
}
