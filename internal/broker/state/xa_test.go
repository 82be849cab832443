package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func (p *peer) prepareXA(mode command.PrepareMode, xid string, c command.Commit) command.Effect {
	p.Helper()
	c.Conn, c.Request, c.Operations = p.id, p.next(), -1
	p.do(p.node, &command.Prepare{Commit: c, XID: xid, Mode: mode})
	return p.one(command.EffectDecided)
}

func TestSettlementsOfAnotherConnectionNeedTheSameUserAtLevel3(t *testing.T) {
	p, _ := goClient(newBrokerAt(t, command.Level3), 1, 1)
	p.send("q", "a")
	settles := accept(1, p.refs()...)
	settles[0].Conn, settles[0].Settled = p.id, true
	bob := p.connectAs(1, &command.ConnOpen{Principal: "bob", ContainerID: "app"})
	wantOutcome(t, bob.commit(command.Commit{Settles: settles}), command.TxRolledBack, command.ReasonDeliveryLost)
	p.wantDelivered()
	p.wantDepth("q", 1, 1)
	wantOutcome(t, p.connect(1, "second").commit(command.Commit{Settles: settles}), command.TxCommitted, "")
	p.wantDepth("q", 0, 0)
}

func TestXAReusesOnlyAFinishedXID(t *testing.T) {
	p, _ := prepared(t)
	for _, mode := range []command.PrepareMode{command.PrepareXA, command.PrepareOnePhase} {
		wantOutcome(t, p.prepareXA(mode, "x", command.Commit{}), command.TxRolledBack, command.ReasonXIDInUse)
	}
	p.branch(command.BranchRollback, "x")
	wantOutcome(t, p.prepareXA(command.PrepareOnePhase, "x", command.Commit{}), command.TxCommitted, "")
	wantOutcome(t, p.branch(command.BranchAsk, "x"), command.TxCommitted, "")
	wantOutcome(t, p.prepareXA(command.PrepareXA, "x", command.Commit{}), command.TxPrepared, "")
	wantOutcome(t, p.branch(command.BranchAsk, "x"), command.TxPrepared, "")
}

// Until a client has confirmed its commit, it would take "unknown" for a rollback, so the record must be kept
// longer.
func TestUnconfirmedCommitOutlastsNewerRecords(t *testing.T) {
	p, _ := goClient(newBroker(t), 1, 1)
	for _, xid := range []string{"confirmed", "unconfirmed"} {
		wantOutcome(t, p.prepareXA(command.PrepareUnconfirmed, xid, command.Commit{}), command.TxCommitted, "")
	}
	p.do(p.node, &command.Branch{Conn: p.id, Action: command.BranchCommit, XID: "confirmed", XA: true})
	p.tick(1)
	p.noTwin = true
	for i := range maxDecided {
		p.prepareXA(command.PrepareOnePhase, fmt.Sprint(i), command.Commit{})
	}
	wantOutcome(t, p.branch(command.BranchAsk, "confirmed"), command.TxExpired, "")
	wantOutcome(t, p.branch(command.BranchAsk, "unconfirmed"), command.TxCommitted, "")
	p.tick(2 * retention)
	wantOutcome(t, p.branch(command.BranchAsk, "unconfirmed"), command.TxExpired, "")
}

func TestForgottenXAOutcomeIsKeptForItsOwnerFromLevel4(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]command.TxOutcome{
		command.Level3: command.TxExpired, command.Level4: command.TxRolledBack,
	} {
		const xid = command.XAPrefix + "7:g:b"
		p, _ := goClient(newBrokerAt(t, level), 1, 1)
		p.prepareXA(command.PrepareXA, xid, command.Commit{})
		operator := &peer{testBroker: p.testBroker, node: 3}
		operator.branch(command.BranchRollback, xid)
		operator.branch(command.BranchForget, xid)
		p.tick(retention + hour)
		if got := p.branch(command.BranchAsk, xid).Outcome; got != want || len(p.m.Branches()) > 0 {
			t.Errorf("level %d: %v, want %v; listed: %+v", level, got, want, p.m.Branches())
		}
		p.tick(retention)
		wantOutcome(t, p.branch(command.BranchAsk, xid), command.TxExpired, "")
	}
}
