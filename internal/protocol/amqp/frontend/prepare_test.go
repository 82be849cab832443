package frontend

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A client can prepare a transaction without resumable sessions or tokens (C15).
func TestAnyClientCanPrepare(t *testing.T) {
	r := newRig(t)
	a := r.requester("app")
	a.to = a.p.sender(a.s, gateway.AddressPrepared)
	k, out := a.p.coordinator(a.s), a.p.sender(a.s, "out")
	id := k.declare()
	a.p.sendIn(id, out, "x")
	long := k.send(controlMessage(nil, &amqp.Prepare{TxnID: id, XID: []byte(strings.Repeat("x", 257))}))
	good := k.send(controlMessage(nil, &amqp.Prepare{TxnID: id, XID: []byte("x1")}))
	r.pump()
	wantRejected(t, long, amqp.ErrCondInvalidField)
	wantState[*amqp.Accepted](t, good, true)
	wantRejected(t, k.discharge(id, true), amqp.ErrCondTransactionUnknownID)
	r.wantDepth("out", "0/0")
	for _, c := range []struct {
		action, xid any
		key, want   string
	}{
		{"commit", nil, "error", "amqp:invalid-field"},
		{"decide", "x1", "error", "amqp:invalid-field"},
		{"forget", "x1", "error", "amqp:precondition-failed"},
		{"rollback", "x2", "outcome", "expired"},
		{"commit", "x1", "outcome", "committed"},
		{"rollback", []byte("x1"), "outcome", "committed"},
	} {
		if got := a.ask(message.Map{{Key: "action", Value: c.action}, {Key: "xid", Value: c.xid}}); got.get(c.key) != c.want {
			t.Errorf("%v: %v", c, got.m)
		}
	}
	r.wantDepth("out", "1/0")
}
