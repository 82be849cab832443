package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
)

// numbered attaches a numbered sender to q as link 2.
func (p *peer) numbered(id command.SessionID, held ...uint64) *command.SenderOpened {
	p.Helper()
	p.do(p.node, &command.SenderOpen{Conn: p.id, Request: p.next(), Link: 2, Session: id, Name: "out", Address: "q", Create: true, Numbered: true, Held: held})
	return p.accepted(command.EffectSenderOpened).Detail.(*command.SenderOpened)
}

// sendNumber sends a numbered message and returns the refusal's condition, or "" if it was stored.
func (p *peer) sendNumber(number uint64, target command.Incarnation, body string) string {
	p.Helper()
	p.do(p.node, &command.Send{Conn: p.id, Link: 2, Request: p.next(), Number: number, Target: target, Message: []byte(body)})
	e := p.one(command.EffectSent)
	if e.Number != number {
		p.Fatalf("%+v", e)
	}
	if e.Refusal != nil {
		return e.Refusal.Condition
	}
	return ""
}

// wantSend is like sendNumber, and checks the result.
func (p *peer) wantSend(number uint64, target command.Incarnation, body, condition string) {
	p.Helper()
	if got := p.sendNumber(number, target, body); got != condition {
		p.Fatalf("send %d got the refusal %q, want %q", number, got, condition)
	}
}

func TestOnlySkippedNumbersAreRefused(t *testing.T) { skippedSendsScenario(newBroker(t)) }

func skippedSendsScenario(b *testBroker) {
	p, id := goClient(b, 1, 1)
	inc := p.numbered(id).Incarnation
	p.wantSend(5, inc, "five", "")
	p.do(1, &command.SendSkip{Conn: p.id, Link: 2, Through: 8})
	p.wantSend(9, inc, "nine", "")
	p.do(1, &command.SendSkip{Conn: p.id, Link: 2, Through: 9})
	p.wantSend(5, inc, "again", "")
	p.wantSend(6, inc, "late", command.CondForced)
	p.wantSend(8, inc, "late", command.CondForced)
	p.wantSend(9, inc, "again", "")
	b.wantDepth("q", 2, 2)
	p.do(1, &command.SenderEnd{Conn: p.id, Link: 2})
	b.wantNoKeys(keys.Refusal)
}

// Of the sends 5, 6 and 7, number 6 is refused, and all replies are lost. Each resend gets its original result,
// and so does the unsettled map.
func TestResendGetsItsOriginalResult(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	inc := p.numbered(id).Incarnation
	p.wantSend(5, inc, "five", "")
	p.wantSend(6, 12345, "six", command.CondDeleted)
	p.wantSend(7, inc, "seven", "")
	b.system(&command.NodeDown{Node: 1, Epoch: b.epochs[1]})
	b.tick(graceLost + 1000) // even after the grace period
	p, _ = reconnect(b, 2, 1, 2, id)
	o := p.numbered(id, 5, 6, 7, 8)
	if o.LastNumber != 7 || !o.Held[0].Stored || o.Held[1].Refusal == nil || o.Held[1].Stored || !o.Held[2].Stored || o.Held[3].Stored || o.Held[3].Refusal != nil {
		t.Fatalf("%+v", o)
	}
	for n, want := range map[uint64]string{5: "", 6: command.CondDeleted, 7: ""} {
		p.wantSend(n, inc, "again", want)
	}
	b.wantDepth("q", 2, 0)
	p.do(2, &command.SendForget{Conn: p.id, Link: 2, Numbers: []uint64{5, 6, 7}})
	b.wantNoKeys(keys.Refusal)
	p.do(2, &command.SenderEnd{Conn: p.id, Link: 2})
	if len(b.m.senders.streams) != 0 {
		t.Fatal("numbers are left")
	}
}

// A send that was never written is resent under a new number. If its old number still arrives, that counts as a
// repeat and stores nothing.
func TestResendOfAnUnwrittenSend(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	inc := p.numbered(id).Incarnation
	p.sendNumber(1, inc, "one") // 2 was never written
	p.wantSend(3, inc, "two", "")
	p.sendNumber(2, inc, "two, late")
	b.wantDepth("q", 2, 2)
}

// A plain send is independent of its session's open transaction, and transactional sends do not use up the
// link's numbers.
func TestPlainSendDuringOpenTransaction(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.do(1, &command.Withdraw{Conn: p.id, Link: 1})
	inc := p.numbered(id).Incarnation
	tx := command.NewTxID(id, 1)
	// Sends 1 and 3 are in the transaction, which the gateway node collects. Send 2 is plain.
	p.wantSend(2, inc, "plain", "")
	b.wantDepth("q", 1, 0)
	wantOutcome(t, p.outcome(tx, false), command.TxOpen, "")
	e := p.commit(command.Commit{Tx: tx, Operations: 2, Sends: []command.TxSend{{Target: inc, Message: []byte("tx1")}, {Target: inc, Message: []byte("tx3")}}})
	wantOutcome(t, e, command.TxCommitted, "")
	b.wantDepth("q", 3, 0)
	p.wantSend(4, inc, "plain too", "")
	p.allow(1, 10)
	b.wantDelivered("plain/0", "tx1/0", "tx3/0", "plain too/0")
}

// Stored refusals do not depend on the Unicode tables of a Go version.
func TestStoredRefusalsAreASCII(t *testing.T) {
	b := newBroker(t)
	p, id := goClient(b, 1, 1)
	p.do(1, &command.SenderOpen{Conn: p.id, Link: 2, Session: id, Name: "out", Numbered: true},
		&command.Send{Conn: p.id, Link: 2, Number: 1, Address: "\u1c8a\xff"})
	if e := b.one(command.EffectSent); e.Refusal == nil || e.Refusal.Description != `there is no queue "\u1c8a\xff"` {
		t.Fatalf("%+v", e.Refusal)
	}
}

func TestPlainSendRefusals(t *testing.T) {
	b := newBroker(t)
	p := b.connect(1, "p")
	for _, c := range []struct {
		send command.Send
		want string
	}{
		{command.Send{Address: "nowhere"}, command.CondNotFound},
		{command.Send{Address: "$oncemq.tx"}, command.CondNotFound},
		{command.Send{Target: 5}, command.CondDeleted},
		{command.Send{Address: "nowhere", Number: 4}, command.CondIllegalState},
	} {
		c.send.Conn, c.send.Request = p.id, 8
		p.do(1, &c.send)
		if e := b.one(command.EffectSent); e.Refusal == nil || e.Refusal.Condition != c.want || e.Request != 8 {
			t.Errorf("%+v: %+v", c.send, e)
		}
	}
}
