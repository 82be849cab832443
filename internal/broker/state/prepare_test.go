package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func (m *Machine) dumpBranches(p func(string, ...any)) {
	p("branches by tx %d, due %d", len(m.branches.byTx), m.branches.retained.Next())
	for _, principal := range sortedKeys(m.branches.byUser) {
		of := m.branches.byUser[principal]
		for _, xid := range sortedKeys(of.byXID) {
			b := *of.byXID[xid]
			b.timer = [2]int{}
			p("branch %v of %d told", b, len(of.retained.Items))
		}
	}
}

// verifyBranches checks that the holding links hold exactly the deliveries of the branches, and returns the
// branches' memory cost.
func (m *Machine) verifyBranches() (bytes uint64, err error) {
	held := map[uint64]uint32{}
	for _, of := range m.branches.byUser {
		for _, b := range of.byXID {
			bytes += b.bytes()
			for _, s := range b.settles {
				if l := m.links.byID[s.link]; l != nil && m.deliveries.held(l, s.ref) == 0 {
					return 0, fmt.Errorf("branch %q has lost %+v", b.xid, s.ref)
				}
				held[s.link]++
			}
		}
	}
	for id, l := range m.links.byID {
		if id&holdingLinkBit != 0 && (l.held == 0 || l.held != held[id]) {
			return 0, fmt.Errorf("holding link %x holds %d, branches have %d there", id, l.held, held[id])
		}
	}
	return bytes, nil
}

func (p *peer) prepare(xid string, c command.Commit) command.Effect {
	p.Helper()
	c.Conn, c.Request, c.Operations = p.id, p.next(), -1
	p.do(p.node, &command.Prepare{Commit: c, XID: xid})
	return p.one(command.EffectDecided)
}

func (p *peer) branch(action command.BranchAction, xid string) command.Effect {
	p.Helper()
	p.do(p.node, &command.Branch{Conn: p.id, Request: p.next(), Action: action, Principal: "alice", XID: xid})
	return p.one(command.EffectBranch)
}

func (p *peer) wantListed(want ...string) {
	p.Helper()
	if got, _ := p.branch(command.BranchList, "").Detail.([]string); !slices.Equal(got, want) {
		p.Fatalf("prepared are %q, want %q", got, want)
	}
}

// prepared returns a cluster in which the prepared transaction "x" consumes a message from q and sends one to
// out.
func prepared(t *testing.T) (*peer, command.TxID) {
	p, id := goClient(newBroker(t), 1, 1)
	p.do(1, &command.QueueCreate{Name: "out"})
	p.send("q", "a")
	c := command.Commit{Tx: command.NewTxID(id, 1), Sends: []command.TxSend{send("out", "b")}, Settles: accept(1, p.refs()...)}
	for range 2 { // a repeat is harmless (C2)
		wantOutcome(t, p.prepare("x", c), command.TxPrepared, "")
	}
	return p, c.Tx
}

func TestPreparedTransactionSurvivesEverything(t *testing.T) {
	p, tx := prepared(t)
	wantOutcome(t, p.rollback(command.Rollback{Tx: tx, Reason: command.ReasonTimeout}), command.TxPrepared, "")
	p.do(1, &command.QueuePurge{Name: "q"})
	for _, disaster := range []func(){func() {}, func() { p.up(1) }, func() { p.tick(30 * retention) }, p.newTimeline} {
		disaster()
		p = p.connect(2, "another")
		e := p.outcome(tx, true) // a query never decides a prepared transaction
		wantOutcome(t, e, command.TxPrepared, "")
		if e.Detail != "x" {
			t.Fatalf("xid %v", e.Detail)
		}
		p.wantListed("x")
		p.wantDepth("q", 1, 1)
		p.wantDepth("out", 0, 0)
	}
	wantOutcome(t, p.branch(command.BranchCommit, "x"), command.TxCommitted, "")
	p.wantListed()
	p.wantDepth("q", 0, 0)
	p.wantDepth("out", 1, 0)
}

func TestSecondDecisionGetsTheFirstAnswer(t *testing.T) {
	p, tx := prepared(t)
	wantOutcome(t, p.branch(command.BranchRollback, "x"), command.TxRolledBack, command.ReasonClient)
	p.wantDelivered("a/1+")
	for _, action := range []command.BranchAction{command.BranchRollback, command.BranchCommit} {
		wantOutcome(t, p.branch(action, "x"), command.TxRolledBack, command.ReasonClient)
	}
	wantOutcome(t, p.prepare("x", command.Commit{}), command.TxRolledBack, command.ReasonXIDInUse)
	p.tick(retention)
	wantOutcome(t, p.branch(command.BranchCommit, "x"), command.TxExpired, "") // its record has expired (C5)
	wantOutcome(t, p.outcome(tx, true), command.TxRolledBack, command.ReasonClient)
	p.wantDepth("out", 0, 0)
}

func TestPreparedTransactionBelongsToItsUser(t *testing.T) {
	p, tx := prepared(t)
	bob := p.connectAs(2, &command.ConnOpen{Principal: "bob", ContainerID: "app"})
	bob.wantListed()
	wantOutcome(t, bob.branch(command.BranchRollback, "x"), command.TxExpired, "")
	wantCondition(t, bob.outcome(tx, false), command.CondUnauthorized)
	p.wantListed("x")
}

// A prepared transaction commits even if its addresses were deleted and the cluster is full (C15).
func TestPreparedCommitCannotFail(t *testing.T) {
	p, _ := prepared(t)
	p.do(1, &command.QueueDelete{Name: "q"}, &command.QueueDelete{Name: "out"})
	p.system(&command.NodeRoom{Node: 1, Memory: 1})
	wantOutcome(t, p.branch(command.BranchCommit, "x"), command.TxCommitted, "")
	p.wantDepth("out", 1, 0)
	wantOutcome(t, p.prepare("y", command.Commit{Sends: []command.TxSend{send("out", "c")}}), command.TxRolledBack, command.ReasonLimit)
}

func TestPreparedTransactionsStoreADuplicateIDOnce(t *testing.T) {
	p, _ := prepared(t)
	for _, xid := range []string{"1", "2", "3"} {
		wantOutcome(t, p.prepare(xid, command.Commit{Sends: []command.TxSend{send("out", string(once("id")))}}), command.TxPrepared, "")
	}
	p.branch(command.BranchRollback, "1")
	p.branch(command.BranchCommit, "3")
	wantOutcome(t, p.branch(command.BranchCommit, "2"), command.TxCommitted, "")
	p.wantDepth("out", 1, 0)
	p.wantDuplicates(1)
}

func TestHeuristicOutcomeIsKeptUntilToldOrForgotten(t *testing.T) {
	p, tx := prepared(t)
	p.prepare("y", command.Commit{})
	operator := &peer{testBroker: p.testBroker, node: 3}
	wantCondition(t, operator.branch(command.BranchForget, "x"), command.CondPrecondition)
	operator.branch(command.BranchRollback, "x")
	operator.branch(command.BranchCommit, "y")
	p.tick(30 * retention)
	p.wantListed()
	wantOutcome(t, p.outcome(tx, false), command.TxRolledBack, command.ReasonHeuristic)
	for range 2 { // the first reply may be lost
		wantOutcome(t, p.branch(command.BranchCommit, "x"), command.TxRolledBack, command.ReasonHeuristic)
	}
	if all := p.m.Branches(); len(all) != 1 || all[0].XID != "y" || all[0].Outcome != command.TxCommitted {
		t.Fatalf("%+v", all)
	}
	operator.branch(command.BranchForget, "y")
	wantOutcome(t, p.branch(command.BranchCommit, "y"), command.TxExpired, "")
}

// One entry decides only a limited number of large branches, and a user can keep only a limited number.
func TestBranchesAreBounded(t *testing.T) {
	testkit.Slow(t)
	p, _ := prepared(t)
	p.noTwin = true
	large := command.Commit{Sends: slices.Repeat([]command.TxSend{send("out", "m")}, 6000)}
	p.prepare("1", large)
	p.prepare("2", large)
	p.do(1, &command.Branch{Conn: p.id, Action: command.BranchCommit, XID: "1"}, &command.Branch{Conn: p.id, Action: command.BranchCommit, XID: "2"})
	if e := p.kind(command.EffectBranch); e[0].Pending || !e[1].Pending {
		t.Fatalf("%+v", e)
	}
	p.wantDepth("out", 6000, 0)
	for i := range maxDecided {
		p.prepare(fmt.Sprint("d", i), command.Commit{})
		p.branch(command.BranchCommit, fmt.Sprint("d", i))
	}
	wantOutcome(t, p.branch(command.BranchCommit, "1"), command.TxExpired, "")
	wantOutcome(t, p.branch(command.BranchCommit, "d0"), command.TxCommitted, "")
	for i := range maxPrepared - 2 {
		wantOutcome(t, p.prepare(fmt.Sprint("p", i), command.Commit{}), command.TxPrepared, "")
	}
	wantOutcome(t, p.prepare("more", command.Commit{}), command.TxRolledBack, command.ReasonLimit)
}
