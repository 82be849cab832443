package frontend

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// control is a client's coordinator link.
type control struct {
	p *pair
	l *engine.Link
}

func coordinatorAttach(name string) *amqp.Attach {
	a := amqp.NewAttach(name, amqp.RoleSender)
	a.Source = &amqp.Source{Outcomes: allOutcomes}
	a.Coordinator = &amqp.Coordinator{Capabilities: []message.Symbol{amqp.CapLocalTransactions}}
	return a
}

func (p *pair) coordinator(s *engine.Session, change ...func(*amqp.Attach)) *control {
	p.r.t.Helper()
	tags++
	a := coordinatorAttach(fmt.Sprint("c", tags))
	for _, f := range change {
		f(a)
	}
	l, ev := p.attach(s, a)
	if ev.Refused {
		p.r.t.Fatal("coordinator refused")
	}
	p.r.pump()
	return &control{p, l}
}

func numberedTx(a *amqp.Attach) { a.DesiredCapabilities = []message.Symbol{amqp.CapOncemqTx} }

// controlMessage encodes a message to the coordinator, with the annotations m and the body v.
func controlMessage(m message.Map, v any) []byte {
	var b []byte
	if m != nil {
		b = message.AppendMessageAnnotations(nil, m)
	}
	return message.AppendAMQPValue(b, v)
}

func (k *control) send(b []byte) *engine.Delivery {
	k.p.r.t.Helper()
	return k.p.send(k.l, engine.Transfer{Payload: [][]byte{b}})
}

// declare declares a transaction and returns its txn-id.
func (k *control) declare() []byte {
	k.p.r.t.Helper()
	d := k.send(controlMessage(nil, &amqp.Declare{}))
	k.p.r.pump()
	return wantState[*amqp.Declared](k.p.r.t, d, true).TxnID
}

func (k *control) discharge(id []byte, fail bool) *engine.Delivery {
	k.p.r.t.Helper()
	d := k.send(controlMessage(nil, &amqp.Discharge{TxnID: id, Fail: fail}))
	k.p.r.pump()
	return d
}

func (k *control) commit(id []byte) {
	k.p.r.t.Helper()
	wantState[*amqp.Accepted](k.p.r.t, k.discharge(id, false), true)
}

func (k *control) rollback(id []byte) {
	k.p.r.t.Helper()
	wantState[*amqp.Accepted](k.p.r.t, k.discharge(id, true), true)
}

func inTx(id []byte, outcome amqp.DeliveryState) *amqp.TransactionalState {
	return &amqp.TransactionalState{TxnID: id, Outcome: outcome}
}

func (p *pair) sendIn(id []byte, l *engine.Link, s string) *engine.Delivery {
	p.r.t.Helper()
	d := p.send(l, engine.Transfer{Payload: [][]byte{text(s)}, State: inTx(id, nil)})
	p.r.pump()
	return d
}

// If a transaction's discharge has already arrived, all of its answers go out in one write. If another
// transaction is open they go out at once, because the client may be waiting for them.
func TestPipelinedTransactionIsAnsweredInOneWrite(t *testing.T) {
	r := newRig(t)
	c := r.resumableSession()
	k := c.p.coordinator(c.s, numberedTx)
	l := c.p.sender(c.s, "q")
	r.pump()
	whole := func(number uint64) (declared, sent, decided *engine.Delivery) {
		id := command.NewTxID(command.SessionID(c.id), number)
		declared = k.send(controlMessage(message.Map{{Key: amqp.AnnotationNumber, Value: number}}, &amqp.Declare{}))
		sent = c.p.send(l, engine.Transfer{Payload: [][]byte{text("x")}, State: inTx(id[:], nil)})
		return declared, sent, k.send(controlMessage(nil, &amqp.Discharge{TxnID: id[:]}))
	}
	r.log.held = true
	declared, sent, decided := whole(1)
	wrote := c.p.wrote
	r.pump()
	if c.p.wrote != wrote || declared.State != nil {
		t.Fatalf("%d bytes were written before the decision", c.p.wrote-wrote)
	}
	r.log.held = false
	r.pump()
	wantState[*amqp.Declared](t, declared, true)
	wantState[*amqp.TransactionalState](t, sent, true)
	wantState[*amqp.Accepted](t, decided, true)

	k.send(controlMessage(message.Map{{Key: amqp.AnnotationNumber, Value: uint64(2)}}, &amqp.Declare{}))
	r.log.held = true
	declared, _, _ = whole(3)
	r.pump()
	wantState[*amqp.Declared](t, declared, true)
}

// The coordinator offers only the capabilities that it has, and its credit never runs out (T1).
//
// Rows 80.
func TestCoordinatorAttach(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	_, ev := p.attach(s, coordinatorAttach("c"))
	caps := ev.Attach.Coordinator.Capabilities
	if !symbolIn(caps, amqp.CapLocalTransactions) || symbolIn(caps, amqp.CapDistributedTransactions) || symbolIn(caps, amqp.CapOncemqTx) {
		t.Fatalf("capabilities %v", caps)
	}
	k := p.coordinator(s)
	ids := make(map[string]bool)
	for range 1000 {
		id := k.declare()
		if len(id) > 32 || ids[string(id)] {
			t.Fatalf("id %x used twice or too long", id)
		}
		ids[string(id)] = true
		k.commit(id)
	}
}

// A declare is accepted in every valid encoding, and an invalid one is refused in the right way (T2 to T5).
//
// Rows 81, 83, 84.
func TestDeclare(t *testing.T) {
	symbolic := append([]byte{0x00, 0x53, 0x77, 0x00, 0xa3, 17}, "amqp:declare:list"...)
	symbolic = append(symbolic, 0xc0, 2, 1, 0x40)
	for _, tc := range []struct {
		name string
		body []byte
	}{
		{"numeric", []byte{0x00, 0x53, 0x77, 0x00, 0x53, 0x31, 0x45}},
		{"symbolic with null", symbolic},
		{"header and properties", append(message.AppendProperties(message.AppendHeader(nil, &message.Header{Durable: true}),
			&message.Properties{To: "x"}),
			controlMessage(nil, &amqp.Declare{})...)},
	} {
		r := newRig(t)
		p := r.open("a")
		k := p.coordinator(p.begin())
		d := k.send(tc.body)
		r.pump()
		if id := wantState[*amqp.Declared](t, d, true).TxnID; len(id) == 0 || len(id) > 32 {
			t.Errorf("%s: id %x", tc.name, id)
		}
	}
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	k := p.coordinator(s)
	for _, tc := range []struct {
		body      []byte
		condition message.Symbol
	}{
		{controlMessage(nil, &amqp.Declare{GlobalID: []byte("x")}), amqp.ErrCondNotImplemented},
		{controlMessage(nil, "hello"), amqp.ErrCondInvalidField},
		{message.AppendData(nil, []byte("x")), amqp.ErrCondDecodeError},
		{[]byte{1, 2, 3}, amqp.ErrCondDecodeError},
		{controlMessage(nil, &amqp.Prepare{TxnID: []byte("a"), XID: []byte("b")}), amqp.ErrCondTransactionUnknownID},
	} {
		d := k.send(tc.body)
		r.pump()
		wantRejected(t, d, tc.condition)
	}
	d := p.send(k.l, engine.Transfer{
		Payload: [][]byte{controlMessage(nil, &amqp.Declare{})},
		State:   inTx(k.declare(), nil),
	})
	r.pump()
	wantRejected(t, d, amqp.ErrCondNotAllowed) // T8
	// If the source does not list rejected, the link is detached with the error (T4).
	poor := p.coordinator(s, func(a *amqp.Attach) { a.Source.Outcomes = []message.Symbol{amqp.OutcomeAccepted} })
	poor.send(controlMessage(nil, &amqp.Declare{GlobalID: "x"}))
	p.wantDetached(poor.l, amqp.ErrCondNotImplemented)
	// A pre-settled declare is refused (T2).
	pre := p.coordinator(s)
	p.send(pre.l, engine.Transfer{Payload: [][]byte{controlMessage(nil, &amqp.Declare{})}, Settled: true})
	p.wantDetached(pre.l, amqp.ErrCondNotAllowed)
}

// An unknown txn-id is refused in a discharge, a transfer and a disposition (T6).
//
// Rows 93, 96.
func TestUnknownID(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1")
	k := p.coordinator(s)
	unknown := bytes.Repeat([]byte{9}, 24)
	for _, id := range [][]byte{unknown, []byte("short")} {
		wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionUnknownID)
		snd := p.sender(s, "q")
		p.sendIn(id, snd, "x")
		p.wantDetached(snd, amqp.ErrCondTransactionUnknownID)
	}
	pre := p.sender(s, "q")
	p.send(pre, engine.Transfer{Payload: [][]byte{text("x")}, State: inTx(unknown, nil), Settled: true})
	p.wantDetached(pre, amqp.ErrCondTransactionUnknownID)
	rcv := p.receiver(s, "q", 1)
	p.want("1")[0].d.Dispose(inTx(unknown, &amqp.Accepted{}), true)
	p.wantDetached(rcv, amqp.ErrCondTransactionUnknownID)
	r.wantDepth("q", "1/0") // nothing was stored, nothing consumed
	id := k.declare()
	k.commit(id)
	wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionUnknownID)
}

// The end of a control link, session or connection rolls its transactions back at once (T7).
//
// Rows 94.
func TestControlLinkEnds(t *testing.T) {
	for _, tc := range []struct {
		name string
		end  func(p *pair, s *engine.Session, k *control)
	}{
		{"detach", func(p *pair, s *engine.Session, k *control) { _ = k.l.Detach(true, nil) }},
		{"session", func(p *pair, s *engine.Session, k *control) { _ = s.End(nil) }},
		{"close", func(p *pair, s *engine.Session, k *control) { _ = p.cl.Close(nil) }},
		{"lost", func(p *pair, s *engine.Session, k *control) { p.lose(command.EndReset) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			p, _ := r.fill("q", "1", "2")
			cs, ws := p.begin(), p.begin()
			k := p.coordinator(cs)
			id := k.declare()
			p.receiver(ws, "q", 1)
			p.want("1")[0].d.Dispose(inTx(id, &amqp.Accepted{}), true)
			out := p.sender(ws, "out")
			p.sendIn(id, out, "x")
			r.wantDepth("out", "0/0")
			tc.end(p, cs, k)
			r.wantDepth("q", "2/0")
			r.wantDepth("out", "0/0")
			if tc.name == "detach" || tc.name == "session" {
				p.events = nil
				p.sendIn(id, out, "y")
				p.wantDetached(out, amqp.ErrCondTransactionUnknownID)
			}
			o := r.open("o")
			o.receiver(o.begin(), "q", 2)
			want := uint32(1)
			if tc.name == "close" {
				want = 0 // a Close without settlement leaves the count (C8)
			}
			if all := o.want("1 2"); all[0].head.DeliveryCount != want || all[0].head.FirstAcquirer {
				t.Fatalf("%+v", all[0].head)
			}
		})
	}
}

// All operations on all links and queues take effect at the commit. A send is answered before that (T9, T13).
//
// Rows 85, 86.
func TestCommit(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("in", "1", "2", "3", "4")
	k := p.coordinator(s)
	a, b := p.sender(s, "a"), p.sender(s, "b")
	p.receiver(s, "in", 10)
	in := p.want("1 2 3 4")
	id := k.declare()
	d := p.sendIn(id, a, "x")
	if st := wantState[*amqp.TransactionalState](t, d, true); !bytes.Equal(st.TxnID, id) {
		t.Fatal("another transaction's answer")
	} else if _, ok := st.Outcome.(*amqp.Accepted); !ok {
		t.Fatalf("%T", st.Outcome)
	}
	p.sendIn(id, b, "y")
	in[0].d.Dispose(inTx(id, &amqp.Accepted{}), true)
	in[1].d.Dispose(inTx(id, &amqp.Rejected{}), true) // any outcome can be part of a transaction
	in[2].d.Dispose(inTx(id, &amqp.Released{}), true)
	in[3].d.Dispose(inTx(id, &amqp.Modified{DeliveryFailed: true}), true)
	r.wantDepth("a", "0/0")
	r.wantDepth("in", "4/4")
	r.log.held = true
	c := k.discharge(id, false)
	if c.State != nil {
		t.Fatal("answered before it is applied")
	}
	r.log.held = false
	r.pump()
	wantState[*amqp.Accepted](t, c, true)
	r.wantDepth("a", "1/0")
	r.wantDepth("b", "1/0")
	r.wantDepth("DLQ.in", "1/0")
	if all := p.want("3 4"); all[0].head.DeliveryCount != 0 || all[1].head.DeliveryCount != 1 {
		t.Fatalf("%+v", all)
	}
}

// A rollback discards the sends, and returns the settled deliveries to their positions with a failure counted
// (T15).
//
// Rows 88, 89.
func TestRollback(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1", "2", "3", "4")
	k := p.coordinator(s)
	l := p.receiver(s, "q", 10)
	all := p.want("1 2 3 4")
	id := k.declare()
	p.sendIn(id, p.sender(s, "out"), "x")
	all[0].d.Dispose(inTx(id, &amqp.Accepted{}), true)
	all[1].d.Dispose(inTx(id, &amqp.Accepted{}), true)
	_ = l.SetCredit(0, true) // as Qpid JMS does before it rolls back
	r.pump()
	k.rollback(id)
	p.want("")
	all[2].d.Dispose(&amqp.Released{}, true)
	all[3].d.Dispose(&amqp.Released{}, true)
	_ = l.SetCredit(10, false)
	again := p.want("1 2 3 4")
	for i, g := range again {
		if want := uint32(1 - i/2); g.head.DeliveryCount != want {
			t.Errorf("message %d: %+v", i+1, g.head)
		}
	}
	r.wantDepth("out", "0/0")
}

// The broker settles a delivery that the receiver left unsettled after a commit. After a rollback, the receiver
// keeps it (T16, T17).
//
// Rows 90.
func TestUnsettledAcknowledgement(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1", "2")
	k := p.coordinator(s)
	p.receiver(s, "q", 10)
	all := p.want("1 2")
	id := k.declare()
	all[0].d.Dispose(inTx(id, &amqp.Accepted{}), false)
	r.pump()
	k.rollback(id)
	if all[0].d.Settled {
		t.Fatal("settled by a rollback")
	}
	r.wantDepth("q", "2/2")
	id = k.declare()
	all[0].d.Dispose(inTx(id, &amqp.Accepted{}), false)
	all[1].d.Dispose(inTx(id, &amqp.Accepted{}), false)
	k.commit(id)
	wantState[*amqp.Accepted](t, all[0].d, true)
	r.wantDepth("q", "0/0")

	// A delivery that is settled while the rollback is in flight must return to the queue.
	q, s2 := r.fill("q2", "1")
	k2 := q.coordinator(s2)
	q.receiver(s2, "q2", 1)
	m := q.want("1")[0]
	id = k2.declare()
	m.d.Dispose(inTx(id, &amqp.Accepted{}), false)
	r.log.held = true
	k2.discharge(id, true)
	m.d.Dispose(nil, true)
	r.pump()
	r.log.held = false
	r.wantDepth("q2", "1/0")
}

// A discharge with an incomplete delivery closes the control link, and the transaction has no effect (T10).
//
// Rows 97.
func TestPartialAtDischarge(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	k, s := p.coordinator(p.begin()), p.begin()
	l := p.sender(s, "q")
	id := k.declare()
	p.sendIn(id, l, "whole")
	// Send the first of two frames by hand, bypassing the client's engine.
	first := amqp.AppendTransfer(nil, s.Channel(), &amqp.Transfer{
		Handle: 0, DeliveryID: message.Some(uint32(1)), DeliveryTag: []byte("p"), More: true, State: inTx(id, nil),
	}, text("part"))
	p.r.pump()
	p.fe.Input(first, r.now)
	k.send(controlMessage(nil, &amqp.Discharge{TxnID: id}))
	p.wantDetached(k.l, amqp.ErrCondTransactionRollback)
	r.wantDepth("q", "0/0")
}

// A commit fails if any of its operations was refused, pre-settled or not (T11, T12).
//
// Rows 95.
func TestRefusedOperation(t *testing.T) {
	for _, tc := range []struct {
		name string
		send func(p *pair, s *engine.Session, id []byte)
	}{
		{"bad message", func(p *pair, s *engine.Session, id []byte) {
			d := p.send(p.sender(s, "q"), engine.Transfer{Payload: [][]byte{{1, 2}}, State: inTx(id, nil)})
			p.r.pump()
			st := wantState[*amqp.TransactionalState](p.r.t, d, true)
			if _, ok := st.Outcome.(*amqp.Rejected); !ok {
				p.r.t.Fatalf("%T", st.Outcome)
			}
		}},
		{"bad pre-settled message", func(p *pair, s *engine.Session, id []byte) {
			p.send(p.sender(s, "q"), engine.Transfer{Payload: [][]byte{{1, 2}}, State: inTx(id, nil), Settled: true})
		}},
		{"relay to nowhere", func(p *pair, s *engine.Session, id []byte) {
			m := append(message.AppendProperties(nil, &message.Properties{To: "fixed"}), text("x")...)
			p.send(p.sender(s, ""), engine.Transfer{Payload: [][]byte{m}, State: inTx(id, nil)})
		}},
		{"relay without to", func(p *pair, s *engine.Session, id []byte) {
			p.send(p.sender(s, ""), engine.Transfer{Payload: [][]byte{text("x")}, State: inTx(id, nil)})
		}},
		{"settled before", func(p *pair, s *engine.Session, id []byte) {
			p.receiver(s, "in", 1)
			m := p.want("1")[0]
			m.d.Dispose(&amqp.Released{}, false)
			m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t, settings{Authorize: func(_ string, right command.Permission, address string) bool {
				return right != command.PermCreate || address != "fixed"
			}})
			p, s := r.fill("in", "1")
			k := p.coordinator(s)
			id := k.declare()
			p.sendIn(id, p.sender(s, "good"), "x")
			tc.send(p, s, id)
			r.pump()
			err := wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
			if reason, _ := err.Info.Lookup("reason"); reason == nil || reason == "" {
				t.Fatal("no reason")
			}
			r.wantDepth("good", "0/0")
			// The next transaction is unaffected.
			id = k.declare()
			p.sendIn(id, p.sender(s, "good"), "x")
			k.commit(id)
			r.wantDepth("good", "1/0")
		})
	}
}

// Settling one delivery in two open transactions closes the control link (T14).
//
// Rows 98.
func TestTwoTransactionsOneDelivery(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1")
	k := p.coordinator(s)
	p.receiver(s, "q", 1)
	m := p.want("1")[0]
	one, two := k.declare(), k.declare()
	m.d.Dispose(inTx(one, &amqp.Accepted{}), false)
	m.d.Dispose(inTx(two, &amqp.Accepted{}), false)
	p.wantDetached(k.l, amqp.ErrCondTransactionRollback)
	r.wantDepth("q", "1/1")
}

// acquire grants credit with a Flow that names a transaction.
func (p *pair) acquire(l *engine.Link, credit uint32, id any) {
	p.r.t.Helper()
	handle := p.amqp.names[linkKey{l.Name(), amqp.RoleSender}].Remote().Handle
	f := &amqp.Flow{
		NextIncomingID: message.Some(uint32(0)), IncomingWindow: 1000, OutgoingWindow: 100, Handle: message.Some(handle),
		DeliveryCount: message.Some(uint32(0)), LinkCredit: message.Some(credit),
		Properties: message.Map{{Key: message.Symbol("txn-id"), Value: id}},
	}
	p.r.pump()
	testkit.Must(p.r.t, l.SetCredit(credit, false))
	p.cl.TakeOutput(nil, p.r.now) // discard the Flow that the client's engine has encoded
	p.fe.Input(amqp.AppendFlow(nil, l.Session().Channel(), f), p.r.now)
	p.r.pump()
}

// Acquisition is refused, never ignored, for an unknown txn-id, a rolled-back transaction and a pre-settled
// link.
//
// Rows 100, T18.
func TestAcquisitionRefused(t *testing.T) {
	r := newRig(t, settings{Dev: true, TxIdle: time.Second})
	p, s := r.fill("q", "1")
	k := p.coordinator(s)
	dead := k.declare()
	p.sendIn(dead, p.sender(s, "out"), "x")
	r.wait(2 * time.Second)
	l := p.receiver(s, "q", 0)
	p.acquire(l, 5, []byte("x"))
	p.wantDetached(l, amqp.ErrCondTransactionUnknownID)
	l = p.receiver(s, "q", 0)
	p.acquire(l, 5, dead)
	p.wantDetached(l, amqp.ErrCondTransactionRollback)
	l = p.receiver(s, "q", 0, func(a *amqp.Attach) { a.SenderSettleMode = amqp.SenderSettleSettled })
	p.acquire(l, 5, k.declare())
	p.wantDetached(l, amqp.ErrCondNotImplemented)
	r.wantDepth("q", "1/0")
}

// A transaction that times out returns the messages that it acquired, including those with an unsettled outcome
// in it.
//
// Rows 99, T18.
func TestAcquiredGoesBackAtTheTimeout(t *testing.T) {
	r := newRig(t, settings{Dev: true, TxIdle: time.Second})
	p, s := r.fill("q", "1", "2", "3")
	k := p.coordinator(s)
	id := k.declare()
	l := p.receiver(s, "q", 0)
	p.acquire(l, 3, id)
	all := p.want("1 2 3")
	all[1].d.Dispose(inTx(id, &amqp.Accepted{}), false)
	all[2].d.Dispose(inTx(id, &amqp.Accepted{}), true)
	r.wait(2 * time.Second)
	for _, g := range all[:2] {
		wantState[*amqp.Released](t, g.d, true)
	}
	r.wantDepth("q", "3/0")
	o := r.open("o")
	o.receiver(o.begin(), "q", 3)
	for _, g := range o.want("1 2 3") {
		if g.head.DeliveryCount != 1 {
			t.Errorf("%s has count %d", g.text, g.head.DeliveryCount)
		}
	}
}

// A transaction that is idle or takes too long is rolled back. Its messages return, and its client learns the
// reason.
//
// Rows T20, 99.
func TestTransactionTimeout(t *testing.T) {
	for _, idle := range []bool{true, false} {
		r := newRig(t, settings{Dev: true, TxIdle: 2 * time.Second, TxTotal: 5 * time.Second})
		p, s := r.fill("q", "1")
		k := p.coordinator(s)
		l := p.receiver(s, "q", 1)
		m := p.want("1")[0]
		out := p.sender(s, "out")
		id := k.declare()
		m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
		r.wantDepth("q", "1/1")
		for i := 0; !idle && i < 4; i++ {
			r.wait(1500 * time.Millisecond)
			p.sendIn(id, out, "x")
		}
		r.wait(3 * time.Second)
		r.wantDepth("q", "1/0")
		err := wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionTimeout)
		if reason, _ := err.Info.Lookup("reason"); reason != command.ReasonTimeout {
			t.Fatalf("reason %v", reason)
		}
		r.wantDepth("out", "0/0")
		_ = l.SetCredit(1, false)
		again := p.want("1")[0]
		id = k.declare()
		again.d.Dispose(inTx(id, &amqp.Accepted{}), true)
		k.commit(id)
		r.wantDepth("q", "0/0")
	}
}

// A transaction may have 100,000 operations. One that exceeds the size limit is rolled back as too large, and
// frees its memory.
//
// Rows 101.
func TestTransactionSize(t *testing.T) {
	testkit.Slow(t)
	r := newRig(t)
	p, s := r.fill("q", "1")
	k := p.coordinator(s)
	l := p.sender(s, "out")
	id := k.declare()
	for i := range command.MaxTxOperations {
		if i%500 == 0 {
			r.pump()
		}
		p.send(l, engine.Transfer{Payload: [][]byte{text("x")}, State: inTx(id, nil)})
	}
	r.pump()
	k.commit(id)
	r.wantDepth("out", fmt.Sprintf("%d/0", command.MaxTxOperations))

	p.receiver(s, "q", 1)
	m := p.want("1")[0]
	id = k.declare()
	m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
	big := bytes.Repeat([]byte("x"), 1<<20)
	for range command.MaxTxBytes>>20 + 1 {
		p.send(l, engine.Transfer{Payload: [][]byte{message.AppendData(nil, big)}, State: inTx(id, nil)})
		r.pump()
	}
	r.wantDepth("q", "1/1")
	if n := p.fe.Usage().Transactions; n != 1 || p.fe.Usage().TxBytes != 0 {
		t.Fatalf("%d transactions hold %d bytes", n, p.fe.Usage().TxBytes)
	}
	p.sendIn(id, l, "late")
	err := wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
	if reason, _ := err.Info.Lookup("reason"); reason != command.ReasonTooLarge {
		t.Fatalf("reason %v", reason)
	}
	r.wantDepth("q", "1/0")
}

// A session may have several transactions, a transaction may span two sessions, and plain operations may run
// beside them. A discharge and a declare may be pipelined.
//
// Rows 82, 92.
func TestManyTransactions(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1", "2", "3")
	other := p.begin()
	k := p.coordinator(s)
	l, m := p.sender(s, "out"), p.sender(other, "out")
	p.receiver(other, "q", 10)
	in := p.want("1 2 3")
	one, two := k.declare(), k.declare()
	p.sendIn(one, l, "one")
	p.sendIn(two, l, "two")
	p.sendIn(one, m, "one again")
	p.sendText(l, "plain")
	in[0].d.Dispose(inTx(one, &amqp.Accepted{}), true)
	in[1].d.Dispose(inTx(two, &amqp.Accepted{}), true)
	in[2].d.Dispose(&amqp.Accepted{}, true)
	r.wantDepth("out", "1/0")
	r.wantDepth("q", "2/2")
	c, d := k.send(controlMessage(nil, &amqp.Discharge{TxnID: one})), k.send(controlMessage(nil, &amqp.Declare{}))
	r.pump()
	wantState[*amqp.Accepted](t, c, true)
	wantState[*amqp.Declared](t, d, true)
	r.wantDepth("out", "3/0")
	k.rollback(two)
	r.wantDepth("out", "3/0")
	p.want("2")
}

// If a receiver is closed between accept and commit, the enlisted delivery stays in the transaction and the
// others return.
func TestReceiverClosedBeforeCommit(t *testing.T) {
	for _, commit := range []bool{true, false} {
		r := newRig(t)
		p, s := r.fill("q", "1", "2")
		k := p.coordinator(s)
		l := p.receiver(s, "q", 10)
		all := p.want("1 2")
		id := k.declare()
		all[0].d.Dispose(inTx(id, &amqp.Accepted{}), true)
		testkit.Must(t, l.Detach(true, nil))
		r.wantDepth("q", "2/1")
		if commit {
			k.commit(id)
			r.wantDepth("q", "1/0")
		} else {
			k.rollback(id)
			r.wantDepth("q", "2/0")
		}
	}
}

// A transactional outcome still applies after a Detach that does not close the link, as in Broker-J's
// DischargeTest.
func TestTransactionalOutcomeAfterDetach(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "1")
	k := p.coordinator(s)
	l := p.receiver(s, "q", 10)
	m := p.want("1")[0]
	id := k.declare()
	_ = l.Detach(false, nil)
	r.pump()
	m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
	k.commit(id)
	r.wantDepth("q", "0/0")
}

// Qpid JMS treats amqp:transaction:rollback as "in doubt", so it gets another condition (amqp-extensions.md).
func TestInvertedRollbackQuirk(t *testing.T) {
	for product, want := range map[string]message.Symbol{
		"QpidJMS": amqp.ErrCondRolledBack, "other": amqp.ErrCondTransactionRollback,
	} {
		r := newRig(t)
		p := r.open("a", func(o *amqp.Open) { o.Properties = message.Map{{Key: amqp.PropProduct, Value: product}} })
		s := p.begin()
		k := p.coordinator(s)
		id := k.declare()
		p.send(p.sender(s, ""), engine.Transfer{Payload: [][]byte{text("x")}, State: inTx(id, nil)})
		r.pump()
		wantRejected(t, k.discharge(id, false), want)
	}
}

// A graceful stop answers the discharge in flight before it closes the connection.
//
// Rows 20.
func TestStopAnswersDischarge(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	k := p.coordinator(s)
	id := k.declare()
	p.sendIn(id, p.sender(s, "q"), "x")
	r.log.held = true
	d := k.discharge(id, false)
	p.fe.Stop("stopping", r.now)
	r.pump()
	p.none(engine.Closed)
	r.log.held = false
	if ev := p.find(engine.Closed); ev.Err == nil || ev.Err.AMQP.Condition != amqp.ErrCondConnectionForced {
		t.Fatalf("%v", ev.Err)
	}
	wantState[*amqp.Accepted](t, d, true)
	idle := r.open("b")
	idle.fe.Stop("stopping", r.now)
	idle.find(engine.Closed)
}
