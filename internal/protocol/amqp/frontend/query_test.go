package frontend

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// requester is a generic AMQP client that sends requests to $oncemq.outcome.
type requester struct {
	p       *pair
	s       *engine.Session
	to      *engine.Link
	replies string
	last    uint64
}

func (r *rig) requester(container string) *requester {
	r.t.Helper()
	p := r.open(container)
	s := p.begin()
	replies := "replies of " + container
	p.receiver(s, replies, 100)
	return &requester{p: p, s: s, to: p.sender(s, gateway.AddressOutcome), replies: replies}
}

// reply is the answer to a request.
type reply struct {
	m    message.Map
	text string
}

func (r reply) get(key string) any { v, _ := r.m.Lookup(key); return v }

func (a *requester) ask(m message.Map) reply {
	t := a.p.r.t
	t.Helper()
	a.last++
	b := message.AppendProperties(nil, &message.Properties{MessageID: a.last, ReplyTo: a.replies})
	b = message.AppendApplicationProperties(b, m)
	d := a.p.send(a.to, engine.Transfer{Payload: [][]byte{b}})
	a.p.r.pump()
	wantState[*amqp.Accepted](t, d, true)
	all := a.p.received()
	if len(all) != 1 {
		t.Fatalf("%d replies", len(all))
	}
	s, _ := message.ParseSections(all[0].d.Payload, message.Limits{})
	props, _ := message.DecodeProperties(s.Properties, message.Limits{})
	if props.CorrelationID != a.last {
		t.Fatalf("correlation-id %v, want %d", props.CorrelationID, a.last)
	}
	all[0].d.Dispose(&amqp.Accepted{}, true)
	app, err := message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{})
	testkit.Must(t, err)
	return reply{app, all[0].text}
}

func (a *requester) token() string {
	a.p.r.t.Helper()
	rep := a.ask(message.Map{{Key: "token", Value: true}})
	if len(rep.text) != 32 {
		a.p.r.t.Fatalf("token %q", rep.text)
	}
	return rep.text
}

func (a *requester) outcome(tx any, decide bool) string {
	a.p.r.t.Helper()
	v, _ := a.ask(message.Map{{Key: "tx", Value: tx}, {Key: "decide", Value: decide}}).get("outcome").(string)
	return v
}

func TestClosingATokenNeedsNoReplyAddress(t *testing.T) {
	r := newRig(t)
	a := r.requester("app")
	closeToken := func(token any) *engine.Delivery {
		request := message.AppendApplicationProperties(nil, message.Map{{Key: "close-token", Value: token}})
		d := a.p.send(a.to, engine.Transfer{Payload: [][]byte{request}})
		r.pump()
		return d
	}
	token := a.token()
	for _, bad := range []any{true, token + "/1", token[:31] + "x"} {
		_ = wantRejected(t, closeToken(bad), amqp.ErrCondInvalidField)
	}
	if got := a.outcome(token+"/1", false); got != "open" {
		t.Fatalf("before the close: %s", got)
	}
	wantState[*amqp.Accepted](t, closeToken(token), true)
	if got := a.outcome(token+"/1", true); got != "expired" {
		t.Fatalf("after the close: %s", got)
	}
}

func TestRelaysReportNeedsNoPermissionAndNoEntry(t *testing.T) {
	r := newRig(t, settings{Authorize: func(string, command.Permission, string) bool { return false }})
	p := r.open("relay")
	to := p.sender(p.begin(), gateway.AddressOutbox)
	r.log.held = true
	report := func(text string) *engine.Delivery {
		d := p.send(to, engine.Transfer{Payload: [][]byte{message.AppendAMQPValue(nil, text)}})
		r.pump()
		return d
	}
	text := "r\toutbox\n"
	for _, address := range []string{"topic://paid", "a::q", "?", "$cluster"} {
		text += address + "\t1\t1\t1\tno\n"
	}
	wantState[*amqp.Accepted](t, report(text), true)
	_ = wantRejected(t, report("hello"), amqp.ErrCondInvalidField)
	var addresses []string
	for _, b := range p.blocked {
		addresses = append(addresses, b.Address)
	}
	if !slices.Equal(addresses, []string{"paid", "q", "", ""}) || len(r.log.queue) > 0 {
		t.Errorf("the addresses are %q, and %d commands are proposed", addresses, len(r.log.queue))
	}
}

// A generic client names its transactions with a token, and can then peek at their outcomes or decide them (C3,
// C4, C5).
func TestNamedTransactions(t *testing.T) {
	r := newRig(t)
	a := r.requester("app")
	token := a.token()
	k := a.p.coordinator(a.s)
	name, out := a.p.sender(a.s, gateway.AddressTx), a.p.sender(a.s, "out")
	commit := func(body string, sends int) *engine.Delivery {
		t.Helper()
		id := k.declare()
		d := a.p.sendIn(id, name, body)
		wantState[*amqp.TransactionalState](t, d, true)
		for range sends {
			a.p.sendIn(id, out, "x")
		}
		return k.discharge(id, false)
	}
	wantState[*amqp.Accepted](t, commit(token+"/1", 1), true)
	wantState[*amqp.Accepted](t, commit(token+"/2/2", 2), true)
	r.wantDepth("out", "3/0")
	if got := a.outcome(token+"/1", false); got != "committed" {
		t.Fatalf("1 is %q", got)
	}
	// The operation count, which excludes the name itself, detects acknowledgements that a client has
	// swallowed.
	err := wantRejected(t, commit(token+"/3/2", 1), amqp.ErrCondTransactionRollback)
	if reason, _ := err.Info.Lookup("reason"); reason != command.ReasonIncomplete {
		t.Fatalf("%v", err.Info)
	}
	if rep := a.ask(message.Map{{Key: "tx", Value: token + "/3"}}); rep.get("outcome") != "rolled-back" ||
		rep.get("reason") != command.ReasonIncomplete ||
		rep.get("decided-at") == nil {
		t.Fatalf("3 is %v", rep.m)
	}
	// Reusing a number is different work, so it is refused instead of getting the first result.
	wantRejected(t, commit(token+"/1", 1), amqp.ErrCondTransactionRollback)
	r.wantDepth("out", "3/0")
	// Asking for the outcome of an open transaction decides it, so its commit comes too late.
	if got := a.outcome(token+"/4", false); got != "open" {
		t.Fatalf("4 is %q", got)
	}
	id := k.declare()
	a.p.sendIn(id, name, token+"/4")
	a.p.sendIn(id, out, "x")
	if got := a.outcome(token+"/4", true); got != "rolled-back" {
		t.Fatalf("4 is %q", got)
	}
	wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
	// The binary ID works too, from any process of the same user. An ID from an unknown timeline is expired.
	tx, _, _ := command.ParseTokenTx(token + "/2")
	b := r.requester("another process")
	if got := b.outcome(tx[:], true); got != "committed" {
		t.Fatalf("2 is %q", got)
	}
	if got := b.outcome(make([]byte, 24), true); got != "expired" {
		t.Fatalf("zero is %q", got)
	}
	r.wantDepth("out", "3/0")
}

// Each send and each distinct settled delivery counts as one operation, whatever the outcome
// (amqp-extensions.md).
func TestCountedOperations(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2", "3")
	a := r.requester("app")
	token := a.token()
	k := a.p.coordinator(a.s)
	name := a.p.sender(a.s, gateway.AddressTx)
	a.p.receiver(a.s, "q", 10)
	all := a.p.want("1 2 3")
	id := k.declare()
	a.p.sendIn(id, name, token+"/1/4")
	all[0].d.Dispose(inTx(id, &amqp.Accepted{}), false)
	all[1].d.Dispose(inTx(id, &amqp.Released{}), true)
	all[0].d.Dispose(inTx(id, &amqp.Rejected{}), false) // a second outcome for the same delivery does not count again
	all[2].d.Dispose(&amqp.Accepted{}, true)            // outside the transaction
	out := a.p.sender(a.s, "out")
	a.p.sendIn(id, out, "x")
	a.p.send(out, engine.Transfer{Payload: [][]byte{text("y")}, State: inTx(id, nil), Settled: true})
	r.pump()
	wantState[*amqp.Accepted](t, k.discharge(id, false), true)
	r.wantDepth("DLQ.q", "1/0")
}

// A transaction with an invalid name cannot commit, and its deliveries return to the queue.
func TestBadNames(t *testing.T) {
	for _, tc := range []string{"", "x", "token/1", fmt.Sprintf("%032x/0", 1), fmt.Sprintf("%032x/1/x", 1), "twice"} {
		r := newRig(t)
		r.fill("q", "1")
		a := r.requester("app")
		token := a.token()
		k := a.p.coordinator(a.s)
		name := a.p.sender(a.s, gateway.AddressTx)
		a.p.receiver(a.s, "q", 1)
		m := a.p.want("1")[0]
		id := k.declare()
		m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
		if tc == "twice" {
			a.p.sendIn(id, name, token+"/1")
			tc = token + "/2"
		}
		d := a.p.sendIn(id, name, tc)
		if st := wantState[*amqp.TransactionalState](t, d, true); condition(&engine.Delivery{State: st.Outcome}) == "" {
			t.Fatalf("%q was accepted", tc)
		}
		wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
		r.wantDepth("q", "1/0")
	}
	// A session's ID is not a token. The state machine refuses the name, and the delivery still returns.
	r := newRig(t)
	r.fill("q", "1")
	c := r.resumableSession()
	var sid command.SessionID
	copy(sid[:], c.id)
	p := r.open("app")
	s := p.begin()
	k := p.coordinator(s)
	name := p.sender(s, gateway.AddressTx)
	p.receiver(s, "q", 1)
	m := p.want("1")[0]
	id := k.declare()
	m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
	p.sendIn(id, name, sid.String()+"/1")
	if condition(k.discharge(id, false)) == "" {
		t.Fatal("committed under another's name")
	}
	r.wantDepth("q", "1/0")
}

// An invalid request gets an error as its reply. If it has no valid reply-to, it is rejected.
func TestInvalidQueries(t *testing.T) {
	r := newRig(t)
	a := r.requester("app")
	for _, m := range []message.Map{nil, {{Key: "tx", Value: "nonsense"}}, {{Key: "tx", Value: []byte("short")}}, {
		{Key: "token", Value: false},
	}} {
		if rep := a.ask(m); rep.get("error") != string(amqp.ErrCondInvalidField) || rep.get("description") == "" {
			t.Fatalf("%v: %v", m, rep.m)
		}
	}
	for replyTo, want := range map[string]message.Symbol{
		"": amqp.ErrCondInvalidField, "$oncemq.tx": amqp.ErrCondNotFound, "queue://": amqp.ErrCondInvalidField,
	} {
		b := message.AppendProperties(nil, &message.Properties{MessageID: "x", ReplyTo: replyTo})
		b = message.AppendApplicationProperties(b, message.Map{{Key: "token", Value: true}})
		d := a.p.send(a.to, engine.Transfer{Payload: [][]byte{b}})
		r.pump()
		wantRejected(t, d, want)
	}
	// Requests also work on the anonymous relay, but never within a transaction.
	relay := a.p.sender(a.s, "")
	b := message.AppendProperties(nil, &message.Properties{MessageID: "x", ReplyTo: a.replies, To: gateway.AddressOutcome})
	b = message.AppendApplicationProperties(b, message.Map{{Key: "token", Value: true}})
	d := a.p.send(relay, engine.Transfer{Payload: [][]byte{b}})
	r.pump()
	wantState[*amqp.Accepted](t, d, true)
	if n := len(a.p.received()); n != 1 {
		t.Fatalf("%d replies", n)
	}
	k := a.p.coordinator(a.s)
	id := k.declare()
	a.p.send(relay, engine.Transfer{Payload: [][]byte{b}, State: inTx(id, nil)})
	r.pump()
	wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
	// A name outside a transaction is refused.
	_ = wantRejected(t, a.p.sendText(a.p.sender(a.s, gateway.AddressTx), "x")[0], amqp.ErrCondNotAllowed)
}

// A user can neither read nor decide another user's transaction (C3).
func TestForeignOutcome(t *testing.T) {
	r := newRig(t, settings{Authorize: func(string, command.Permission, string) bool { return true }})
	a := r.requester("app")
	token := a.token()
	r.principal = "mallory"
	p := r.connect()
	_ = p.cl.Open(*amqp.NewOpen("m"))
	p.find(engine.Opened)
	s := p.begin()
	p.receiver(s, "replies2", 10)
	b := message.AppendProperties(nil, &message.Properties{MessageID: "x", ReplyTo: "replies2"})
	b = message.AppendApplicationProperties(b, message.Map{{Key: "tx", Value: token + "/1"}})
	p.send(p.sender(s, gateway.AddressOutcome), engine.Transfer{Payload: [][]byte{b}})
	all := p.received()
	if len(all) != 1 {
		t.Fatal("no reply")
	}
	sec, _ := message.ParseSections(all[0].d.Payload, message.Limits{})
	app, _ := message.DecodeApplicationProperties(sec.ApplicationProperties, message.Limits{})
	if v, _ := app.Lookup("error"); v != string(amqp.ErrCondUnauthorizedAccess) {
		t.Fatalf("%v", app)
	}
	if got := a.outcome(token+"/1", false); got != "open" {
		t.Fatalf("decided by another user: %q", got)
	}
}

func TestSettledRequestWhoseReplyIsRefusedEndsItsLink(t *testing.T) {
	a := newRig(t).requester("a")
	request := message.AppendProperties(nil, &message.Properties{ReplyTo: "temp-queue:gone"})
	a.p.send(a.to, engine.Transfer{Payload: [][]byte{request}, Settled: true})
	a.p.wantDetached(a.to, amqp.ErrCondNotFound)
}

func TestManagementReplyKeepsTheTypeOfTheMessageID(t *testing.T) {
	a := newRig(t).requester("a")
	a.to = a.p.sender(a.s, "activemq.management")
	got := a.ask(message.Map{{Key: "_AMQ_ResourceName", Value: "broker"}})
	if got.get("_AMQ_OperationSucceeded") != false {
		t.Errorf("got %+v", got)
	}
}
