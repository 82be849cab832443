package gatewaytest

import (
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// local begins a local transaction that acknowledges the connection's oldest delivery.
func (d *direct) local() *gateway.Tx {
	d.n.t.Helper()
	tx, r := d.session.Begin(directTx{})
	if r != nil {
		d.n.t.Fatal(r.Description)
	}
	d.acknowledgeIn(tx)
	return tx
}

type directTx struct{ gateway.TxPort }

func (directTx) Finished(any, gateway.Result) {}

func (directTx) OnRollback(gateway.Cause, gateway.RollbackStage) (command.Disposition, bool) {
	return command.Disposition{}, false
}

func TestOnlyAMQPHasAnIdleTimeoutForLocalTransactionsByDefault(t *testing.T) {
	t.Parallel()
	for _, protocol := range []command.Protocol{command.ProtocolAMQP, command.ProtocolOpenMQ, command.ProtocolCore} {
		for _, setting := range []time.Duration{0, time.Minute} {
			n := newNodeWith(t, Driver{}, command.Level, gateway.Config{TxIdle: setting, TxTotal: 6 * time.Minute})
			n.protocol = protocol
			d := n.direct()
			d.consume(2)
			tx, b := d.local(), d.start("g")
			d.acknowledge(b)
			n.wait(61 * time.Second)
			if _, dead := tx.RolledBack(); dead != (setting != 0 || protocol == command.ProtocolAMQP) {
				t.Errorf("%v with tx-idle-timeout=%v: rolled back is %v after 61 s", protocol, setting, dead)
			}
			if _, dead := b.Tx().RolledBack(); dead != (setting != 0) {
				t.Errorf("%v with tx-idle-timeout=%v: the XA branch's rolled back is %v after 61 s", protocol, setting, dead)
			}
			n.wait(4 * time.Minute)
			if _, dead := b.Tx().RolledBack(); !dead {
				t.Errorf("%v with tx-idle-timeout=%v: an idle XA branch is still open", protocol, setting)
			}
			n.wait(time.Minute)
			if _, dead := tx.RolledBack(); !dead {
				t.Errorf("%v with tx-idle-timeout=%v: tx-timeout does not apply", protocol, setting)
			}
		}
	}
}

// Open MQ's client reports the messages of a transaction as failed before it rolls back, and Artemis's its last one.
func TestFailureReportedBeforeTheRollbackIsNotASecondOne(t *testing.T) {
	n := newXANode(t)
	d := n.direct()
	d.consume(1)
	d.local()
	n.wait(txIdle + time.Second)
	for _, want := range []uint32{1, 2} { // only the first report belongs to the transaction
		held := d.received
		d.received = nil
		_ = d.consumer.Settle(held, command.Disposition{Outcome: command.Modified, Failed: true}, true)
		d.holds(1)
		if d.received[0].Envelope().Count != want {
			t.Fatalf("the message has failed %d times, want %d", d.received[0].Envelope().Count, want)
		}
	}
}

// A JMS template opens a consumer for each message.
func TestWorkAfterATimeoutOutlivesItsConsumer(t *testing.T) {
	n := newXANode(t)
	d := n.direct()
	d.consume(2)
	tx := d.local()
	n.wait(txIdle + time.Second)
	d.acknowledgeIn(tx)
	d.acknowledgeIn(tx)
	d.consumer.Close(gateway.Leave)
	d.consume(0)
	_ = tx.Finish(gateway.Decision{})
	d.holds(2)
	d.failedOnce()
}

func TestWorkAfterATimeoutIsLimited(t *testing.T) {
	testkit.Slow(t)
	const limit, stored = 200_000, 202_000
	n := newXANode(t)
	d := n.direct()
	d.consume(1)
	tx := d.local()
	n.wait(txIdle + time.Second)
	publish := &command.Publish{Address: "in", Message: []byte{0, 0x53, 0x77, 0x40}}
	taken := 0
	for range stored / 1000 {
		n.deliver(n.log.Apply(slices.Repeat([]command.Command{publish}, 1000)...))
		for n.settle(); len(d.received) > 0; n.settle() {
			taken += len(d.received)
			_ = tx.Settle(d.consumer, d.received, command.Disposition{Outcome: command.Accepted}, true)
			d.received = nil
		}
	}
	if taken < limit || taken >= stored {
		t.Errorf("the transaction has taken %d messages, want about %d", taken, limit)
	}
	d.consumer.Close(gateway.Leave)
	_ = tx.Finish(gateway.Decision{})
	n.settle()
	if q, _ := n.log.Machine.Queue("in"); q.Depth != stored+1 || q.InFlight != 0 {
		t.Errorf("the queue has %d messages, of which %d are held", q.Depth, q.InFlight)
	}
}
