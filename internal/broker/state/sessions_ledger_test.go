package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestLedgerKeepsTheNotesOfItsLastCommits(t *testing.T) { ledgerScenario(newBroker(t)) }

func ledgerScenario(b *testBroker) {
	p := b.connectAs(1, &command.ConnOpen{
		Principal: "alice", ContainerID: "c", Nonce: [16]byte{1}, Protocol: command.ProtocolOpenWire,
	})
	token := command.LedgerToken{Secret: [16]byte{7}}
	token.Session = p.session(command.SessionOpen{Nonce: token.Nonce()})
	want := func(token command.LedgerToken, text string) {
		b.Helper()
		l := b.m.Ledger(token)
		b.same("the ledger", text, fmt.Sprint(l.Notes, l.Connected))
	}
	p.commit(command.Commit{Tx: command.NewTxID(token.Session, 1), Note: "old"})
	p.commit(command.Commit{Tx: command.NewTxID(token.Session, 2), Note: "kept"})
	p.commit(command.Commit{
		Tx: command.NewTxID(token.Session, 3), Note: "rolled back", Known: command.Known{Through: 1},
		Sends: []command.TxSend{{Address: "missing", Message: []byte(note("m"))}},
	})
	want(command.LedgerToken{Session: token.Session}, "[] false")

	b.do(2, &command.Fence{Request: 1, Session: token.Session, Step: command.FenceProbe})
	b.one(command.EffectProbe)
	b.do(1, &command.Fence{Conn: b.connect(1, "other").id, Session: token.Session, Step: command.FenceClose})
	want(token, "[kept] true")

	b.do(2, &command.Fence{Request: 2, Session: token.Session, Step: command.FenceClose})
	b.one(command.EffectConnEnded)
	b.do(1, &command.Commit{Conn: p.id, Tx: command.NewTxID(token.Session, 4), Note: "late"})
	want(token, "[kept] false")
}
