package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// The results of the client's XAResource.
const (
	xaSuccess    = "success"
	xaRolledBack = "rolled back"
	xaUnknown    = "unknown"
)

func aboutBranch(t openmq.Type, parameters ...any) *openmq.Packet {
	p := newPacket(t, parameters...)
	p.Body = openmq.Xid{Format: 7, Global: []byte("g"), Branch: []byte("b")}.Append(nil)
	return p
}

func (p *peer) prepareBranch() {
	p.must(aboutBranch(openmq.StartTransaction, "XAFlags", 0))
	p.must(aboutBranch(openmq.PrepareTransaction))
}

func operateOnBranch(b *gatewaytest.Broker, actions ...command.BranchAction) {
	for _, action := range actions {
		b.Operate(&command.Branch{Action: action, Principal: gateway.Anonymous, XID: "xa:7:g:b"})
	}
}

// commitBranch returns what the client's commit reports. preparedHere says that its JVM has prepared the branch.
func (p *peer) commitBranch(preparedHere bool) string {
	reply, err := p.call(aboutBranch(openmq.CommitTransaction, "XAFlags", 0))
	switch {
	case !reply.Properties.Has("JMQStatus"):
		return xaUnknown
	case err == nil || !preparedHere:
		return xaSuccess
	}
	return p.verifyBranch(openmq.CommitTransaction)
}

// verifyBranch returns what the client reports after a PREPARE or COMMIT that failed or got no answer.
func (p *peer) verifyBranch(after openmq.Type) string {
	reply, _ := p.call(aboutBranch(openmq.VerifyTransaction, "TransactionID", int64(0)))
	status, _ := reply.Properties.Int("JMQStatus")
	committing := after == openmq.CommitTransaction
	switch state := stateIn(reply); {
	case status != openmq.StatusOK && status != openmq.StatusNotFound:
		return xaUnknown
	case state == statePrepared && committing:
		return p.commitBranch(true)
	case state == statePrepared, committing && (state == stateCommitted || status == openmq.StatusNotFound):
		return xaSuccess
	}
	return xaRolledBack
}

func wantResult(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: the client reports %s, want %s", what, got, want)
	}
}

func TestCommitOfAForgottenRollbackIsNoSuccess(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.prepareBranch()
	operateOnBranch(b, command.BranchRollback, command.BranchForget)
	if listed := b.State().Branches(); len(listed) > 0 {
		t.Errorf("still listed: %+v", listed)
	}
	wantResult(t, "its own connection", p.commitBranch(true), xaRolledBack)
	p = p.reconnect()
	wantResult(t, "a lost request", p.verifyBranch(openmq.CommitTransaction), xaRolledBack)
	wantResult(t, "another JVM", connect(t, b).commitBranch(false), xaUnknown)
}

func TestCommitWithoutARecordIsNoSuccess(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.prepareBranch()
	operateOnBranch(b, command.BranchRollback)
	connect(t, b).must(aboutBranch(openmq.RollbackTransaction)) // this drops the record
	wantResult(t, "its own connection", p.commitBranch(true), xaUnknown)
	wantResult(t, "its next connection", p.reconnect().commitBranch(true), xaUnknown)
	wantResult(t, "another JVM", connect(t, b).commitBranch(false), xaUnknown)
}

// namedCluster is a protocol.Cluster with that ID.
type namedCluster string

func (c namedCluster) Topology(protocol.Socket) protocol.Topology {
	return protocol.Topology{ClusterID: string(c)}
}

func TestBranchThatARestoreHasLostIsUnknown(t *testing.T) {
	t.Parallel()
	start := func(id namedCluster) *gatewaytest.Broker {
		return gatewaytest.NewBroker(t, New(Config{Cluster: id}).Codec)
	}
	p := connect(t, start("original"))
	wantResult(t, "a lost prepare", p.reconnect().verifyBranch(openmq.PrepareTransaction), xaRolledBack)

	p.broker = start("restored")
	p = p.reconnect()
	wantResult(t, "a lost commit", p.verifyBranch(openmq.CommitTransaction), xaUnknown)
	p.refused(aboutBranch(openmq.PrepareTransaction), openmq.StatusNotFound, "is not known")
	wantResult(t, "a refused prepare", p.verifyBranch(openmq.PrepareTransaction), xaRolledBack)
}

func TestLostPrepareOfAnOperatorsCommitIsNoRollback(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.prepareBranch()
	operateOnBranch(b, command.BranchCommit)
	p = p.reconnect()
	wantResult(t, "the prepare", p.verifyBranch(openmq.PrepareTransaction), xaSuccess)
	wantResult(t, "the commit", p.commitBranch(true), xaSuccess)
}
