package state

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// fannedBytes is a little more than the copies of one of fannedSends write, with ten wildcards.
const fannedBytes = 1_210_000

// withTenWildcards returns a connection to three voters, which are up.
func withTenWildcards(t *testing.T) *peer {
	p := onTightNodes(newBroker(t))
	p.subscribeToWildcards(10)
	return p
}

// limitCopies has each node report a limit, which is given in messages of fannedSends.
func (p *peer) limitCopies(messages ...uint64) {
	for i, n := range messages {
		p.system(&command.NodeRoom{Node: command.NodeID(i + 1), CopyLimit: n * fannedBytes})
	}
}

func TestCopiesAddUpAgainstTheLimitOfTheDisks(t *testing.T) {
	p := withTenWildcards(t)
	p.limitCopies(3, 3, 3)
	e := p.commit(fannedSends(4))
	wantOutcome(t, e, command.TxRolledBack, command.ReasonLimit)
	if why := e.Detail.(*command.CommitRefusal).Refusal.Description; !strings.Contains(why, "can take 3544 KiB") {
		t.Error(why)
	}
	wantOutcome(t, p.commit(fannedSends(2)), command.TxCommitted, "")
	p.send(fannedTopic, padded(100_000))

	var err error
	if p.m, err = Load(testGroup, p.disk.records(testGroup)); err != nil {
		t.Fatal(err)
	}
	if got := p.trySend(fannedTopic, padded(100_000)); got != command.CondLimit {
		t.Errorf("a send beyond the limit got %q", got)
	}
	p.limitCopies(4, 4, 4)
	p.send(fannedTopic, padded(100_000))
	p.wantDepth(fannedOut, 4, 0)
}

func TestLimitOfCopiesSparesBodiesAndPlainQueues(t *testing.T) {
	p := withTenWildcards(t)
	p.queues("q")
	p.limitCopies(1, 1, 1)
	p.send("q", padded(2*fannedBytes))
	p.send(fannedTopic, strings.Repeat("x", 2*fannedBytes))
	p.wantDepth("q", 1, 0)
	p.wantDepth(fannedOut, 1, 0)
}

func TestCopiesMustFitAMajorityOfTheVotersThatAreUp(t *testing.T) {
	p := withTenWildcards(t)
	p.limitCopies(9, 1, 3)
	wantOutcome(t, p.commit(fannedSends(4)), command.TxRolledBack, command.ReasonLimit)
	wantOutcome(t, p.commit(fannedSends(2)), command.TxCommitted, "")
	p.system(&command.NodeDown{Node: 3, Epoch: p.epochs[3]})
	wantOutcome(t, p.commit(fannedSends(1)), command.TxRolledBack, command.ReasonLimit)
}

func TestPreparedTransactionWaitsUntilItsCopiesFitTheDisks(t *testing.T) {
	p := withTenWildcards(t)
	p.limitCopies(2, 2, 2)
	wantOutcome(t, p.prepare("large", fannedSends(3)), command.TxRolledBack, command.ReasonLimit)
	wantOutcome(t, p.prepare("x", fannedSends(2)), command.TxPrepared, "")
	wantOutcome(t, p.prepare("y", fannedSends(2)), command.TxPrepared, "")
	wantOutcome(t, p.branch(command.BranchCommit, "x"), command.TxCommitted, "")
	wantCondition(t, p.branch(command.BranchCommit, "y"), command.CondLimit)
	wantOutcome(t, p.branch(command.BranchCommit, "x"), command.TxCommitted, "")
	p.limitCopies(4, 4, 4)
	wantOutcome(t, p.branch(command.BranchCommit, "y"), command.TxCommitted, "")
	p.wantDepth(fannedOut, 4, 0)
}
