package state

import (
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestLedgerKeepsTheNotesOfItsLastCommits(t *testing.T) { ledgerScenario(newBroker(t)) }

func ledgerScenario(b *testBroker) {
	p := b.connectAs(1, &command.ConnOpen{
		Principal: "alice", ContainerID: "c", Nonce: command.LedgerClientNonce, Protocol: command.ProtocolOpenWire,
	})
	token := command.LedgerToken{7}
	sends := p.session(command.SessionOpen{Nonce: command.LedgerClientNonce})
	session := p.session(command.SessionOpen{Nonce: token.Nonce()})
	impostor := b.connectAs(1, &command.ConnOpen{Principal: "alice", ContainerID: "d", Nonce: command.LedgerClientNonce})
	impostor.session(command.SessionOpen{Nonce: token.Nonce()})
	want := func(token command.LedgerToken, text string) {
		b.Helper()
		l := b.m.Ledger(token)
		b.same("the ledger", text, fmt.Sprint(l.Notes, l.Pending))
	}
	p.commit(command.Commit{Tx: command.NewTxID(session, 1), Note: "old"})
	p.commit(command.Commit{Tx: command.NewTxID(session, 2), Note: "kept"})
	p.commit(command.Commit{
		Tx: command.NewTxID(session, 3), Note: "rolled back", Known: command.Known{Through: 1},
		Sends: []command.TxSend{{Address: "missing", Message: []byte(note("m"))}},
	})
	want(command.LedgerToken{8}, "[] false")

	b.do(2, &command.Fence{Request: 1, Session: sends, Step: command.FenceAsk})
	b.one(command.EffectProbe)
	b.do(1, &command.Fence{Conn: b.connect(1, "other").id, Session: sends, Step: command.FenceClose})
	want(token, "[kept] true")

	b.do(2, &command.Fence{Request: 2, Session: sends, Step: command.FenceClose})
	b.one(command.EffectConnEnded)
	b.do(1, &command.Commit{Conn: p.id, Tx: command.NewTxID(session, 4), Note: "late"})
	want(token, "[kept] false")
}
