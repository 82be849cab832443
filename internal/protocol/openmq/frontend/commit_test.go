package frontend

import (
	"errors"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// sendIn starts a transaction with one message to the queue q.
func (p *peer) sendIn(text string) (tx int64) {
	p.t.Helper()
	tx = p.begin()
	p.must(textPacket("q", text, p.producer("q", queue), tx))
	return tx
}

func (p *peer) expectState(tx, want int64) {
	p.t.Helper()
	if got := stateIn(p.must(step(openmq.VerifyTransaction, tx))); got != want {
		p.t.Fatalf("VERIFY reports state %d, want %d", got, want)
	}
}

func TestTransactionIsOneRecordAndAnEmptyOneIsNone(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.fill("in", queue, "1")
	p.consumer("in", queue)
	producer, m := p.producer("out", queue), p.expect("1")[0]
	p.commit(p.begin())

	before := b.Records()
	p.commit(p.begin())
	p.tell(step(openmq.RollbackTransaction, p.begin()))
	tx := p.begin()
	p.acknowledge(tx, m)
	p.must(textPacket("out", "a", producer, tx))
	p.commit(tx)
	if got := b.Records() - before; got != 1 {
		t.Errorf("%d records, want 1", got)
	}
	b.Depth("in", 0)
	b.Depth("out", 1)
}

func TestRequestsWithOldIDsOnTheNewConnection(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	old := connect(t, b)
	producer, tx := old.producer("q", queue), old.sendIn("lost")
	p := old.reconnect()
	if p.begin() == tx || p.session == old.session || p.producer("other", queue) == producer {
		t.Fatal("the new connection has reused an ID")
	}

	p.must(step(openmq.EndTransaction, tx))
	p.refused(step(openmq.PrepareTransaction, tx), openmq.StatusTimeout, "rolled back")
	p.refused(step(openmq.CommitTransaction, tx), openmq.StatusTimeout, "rolled back")
	p.expectState(tx, stateRolledBack)
	for _, unknown := range []int64{tx, -1} {
		p.refused(textPacket("q", "refused", producer, unknown), openmq.StatusError, "roll it back")
	}
	b.Depth("q", 0)

	p.must(textPacket("q", "plain", producer, 0))
	b.Depth("q", 1)
	b.Depth("other", 0)
}

func TestCommittedTransactionIsReportedOnEveryLaterConnection(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	tx := p.sendIn("1")
	p.commit(tx)
	for range 3 {
		p = p.reconnect()
		p.commit(p.sendIn("later"))
		p.must(step(openmq.CommitTransaction, tx))
		p.expectState(tx, stateCommitted)
	}
	p.broker.Depth("q", 4)
}

func TestOneSessionsCommitsKeepAnotherSessionsOutcome(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	tx := p.sendIn("1")
	p.commit(tx)
	p.session = long(p.must(newPacket(openmq.CreateSession)), "SessionID")
	p.commit(p.sendIn("2"))
	p.commit(p.sendIn("3"))
	p.reconnect().expectState(tx, stateCommitted)
}

func TestForgottenOutcomeIsNeverGuessed(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	tx := p.sendIn("1")
	p.commit(tx)
	p.wire.Cut()
	b.Skip(25 * time.Hour)

	p = p.reconnect()
	p.refused(step(openmq.VerifyTransaction, tx), openmq.StatusError, "unknown")
	if _, err := p.call(step(openmq.CommitTransaction, tx)); !errors.Is(err, gatewaytest.ErrNoAnswer) || !p.closed {
		t.Fatalf("COMMIT got %v, which the client takes for an outcome; connection closed: %v", err, p.closed)
	}
}

func TestRefusedMessageWithoutReplyFailsTheCommit(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	tx := p.sendIn("1")
	bad := textPacket("q", "not a Java stream", p.producer("q", queue), tx)
	bad.Type = openmq.MapMessage
	p.tell(bad)
	p.refused(step(openmq.CommitTransaction, tx), openmq.StatusTimeout, "cannot be read")
	p.broker.Depth("q", 0)
}

func TestAcknowledgingAnUnknownMessageFailsTheCommit(t *testing.T) {
	t.Parallel()
	old := connect(t, newBroker(t))
	old.fill("in", queue, "1")
	old.consumer("in", queue)
	m := old.expect("1")[0]
	p := old.reconnect()
	p.refused(naming(newPacket(openmq.Acknowledge), 0, m), openmq.StatusError, "delivered again")

	tx := p.sendIn("result")
	p.tell(naming(newPacket(openmq.Acknowledge), tx, m))
	p.refused(step(openmq.CommitTransaction, tx), openmq.StatusTimeout, "rolled back")
	p.broker.Depth("q", 0)
	p.broker.Depth("in", 1)
}

func TestAcknowledgementInAnOldTransactionConsumesNothing(t *testing.T) {
	t.Parallel()
	old := connect(t, newBroker(t))
	old.fill("in", queue, "1")
	tx, p := old.begin(), old.reconnect()
	p.tell(newPacket(openmq.Start))
	p.consumer("in", queue)
	p.refused(naming(newPacket(openmq.Acknowledge), tx, p.expect("1")[0]), openmq.StatusError, "roll it back")
	p.expect("1*")
}

func TestRollbackKeepsTheOrder(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.fill("in", queue, "1", "2", "3")
	p.consumer("in", queue)
	got, tx := p.expect("1 2 3"), p.begin()
	p.acknowledge(tx, got[0])

	p.must(newPacket(openmq.Stop, "SessionID", p.session))
	p.tell(naming(newPacket(openmq.Redeliver, "SetRedelivered", false, "TransactionID", tx), tx, got[1:]...))
	p.tell(naming(newPacket(openmq.Redeliver, "SetRedelivered", true, "TransactionID", tx), tx, got[0]))
	p.tell(newPacket(openmq.Start, "SessionID", p.session))
	p.tell(step(openmq.RollbackTransaction, tx))
	p.expect("1* 2 3")
}

func TestRefusedCommitMakesTheClientReopenItsConsumers(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.fill("in", queue, "1", "2", "3")
	id := p.consumer("in", queue)
	got, tx := p.expect("1 2 3"), p.sendIn("result")
	p.acknowledge(tx, got[0])
	b.Operate(&command.QueueDelete{Name: "q"})

	reply := p.refused(step(openmq.CommitTransaction, tx), openmq.StatusGone, "rolled back")
	if !reply.Properties.Bool("JMQRemote") || !reply.Properties.Has("JMQRemoteConsumerIDs") {
		t.Fatal("the reply names no consumer, so the client would start no new transaction")
	}
	p.expect("") // the client may fail to drop a message that arrives before it has closed the consumer
	p.must(newPacket(openmq.Stop, "SessionID", p.session))
	p.closeConsumer(id, got[0])
	p.tell(step(openmq.RollbackTransaction, tx))
	p.consumer("in", queue)
	p.tell(newPacket(openmq.Start, "SessionID", p.session))
	p.expect("1* 2 3")
}

func TestRefusedCommitKeepsASubscriptionThatIsNotDurable(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.consumer("news", topic)
	p.fill("news", topic, "1")
	tx := p.sendIn("result")
	p.acknowledge(tx, p.expect("1")[0])
	b.Operate(&command.QueueDelete{Name: "q"})
	p.refused(step(openmq.CommitTransaction, tx), openmq.StatusTimeout, "rolled back")
	p.expect("1*")
}

func TestMessagesDoNotSpinInATimedOutTransaction(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.fill("in", queue, "1")
	p.consumer("in", queue)
	tx := p.begin()
	p.acknowledge(tx, p.expect("1")[0])
	b.Wait(gatewaytest.TxIdle + time.Second)

	p.acknowledge(tx, p.expect("1*")[0])
	p.expect("")
	p.refused(step(openmq.CommitTransaction, tx), openmq.StatusGone, "tx-idle-timeout")
	p.expect("")
	b.Wait(rollbackWait) // for a client that never rolls back
	p.expect("1*")
}

func TestWaitingForCreditIsNotIdleness(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	tx := p.sendIn("1")
	b.SetCapacity(command.CapacityLow)
	b.Wait(gatewaytest.TxIdle + 2*time.Second)
	b.SetCapacity(0)
	p.commit(tx)
}

func TestTransactedSessionsShareFewSessionsInTheState(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	for range 5 {
		p.session = long(p.must(newPacket(openmq.CreateSession)), "SessionID")
		p.commit(p.sendIn("kept"))
		p.sendIn("rolled back")
		p.must(newPacket(openmq.DestroySession, "SessionID", p.session))
	}
	b.Depth("q", 5)
	if n := b.State().Sessions(); n != 1 {
		t.Errorf("the state has %d sessions, want 1", n)
	}
	p.must(newPacket(openmq.Goodbye))
	if b.State().Sessions() != 0 {
		t.Errorf("%d sessions are left after GOODBYE", b.State().Sessions())
	}
}
