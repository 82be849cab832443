package amqp

import (
	"bytes"
	"fmt"
	"testing"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The coordinator reports its actual capabilities, and grants credit for 10,000 transactions in a row.
//
// Rows 80 and T1.
func TestCoordinatorReportsCapabilitiesAndKeepsCredit(t *testing.T) {
	p := open(t)
	c := p.begin().coordinator()
	got := fmt.Sprint(c.attach.Coordinator.Capabilities)
	if want := fmt.Sprint([]msgcodec.Symbol{
		amqp.CapLocalTransactions, amqp.CapMultiTxnsPerSession, amqp.CapMultiSessionsPerTxn,
	}); got != want {
		t.Errorf("capabilities %s, want %s", got, want)
	}
	_ = c.declare()
	for i := range testkit.ByNight(500, 10_000) {
		if i%100 == 0 {
			_ = p.nc.SetDeadline(deadline())
		}
		c.commit(c.declare())
	}
	p.closeExpectingNothing()
}

// Declare works with a numeric or symbolic descriptor, a null in its list, or other sections before it.
// Transaction IDs have at most 32 bytes and never repeat.
//
// Rows 81, T2 and T3.
func TestEveryFormOfDeclareGetsAUniqueID(t *testing.T) {
	p := open(t)
	c := p.begin().coordinator()
	head := msgcodec.AppendHeader(nil, &msgcodec.Header{Durable: true, Priority: 4})
	seen := map[string]bool{}
	for name, payload := range map[string][]byte{
		"as Qpid JMS":      {0x00, 0x53, 0x77, 0x00, 0x53, 0x31, 0x45},
		"list8, null":      {0x00, 0x53, 0x77, 0x00, 0x53, 0x31, 0xc0, 2, 1, 0x40},
		"symbolic, null":   append(append([]byte{0x00, 0x53, 0x77, 0x00, 0xa3, 17}, "amqp:declare:list"...), 0xc0, 2, 1, 0x40),
		"symbolic section": append(append([]byte{0x00, 0xa3, 17}, "amqp:amqp-value:*"...), 0x00, 0x53, 0x31, 0x45),
		"with sections": append(append(head, msgcodec.AppendProperties(nil, &msgcodec.Properties{Subject: "s"})...), 0x00,
			0x53, 0x77, 0x00, 0x53, 0x31, 0x45),
	} {
		d := c.want(c.send(payload), &amqp.Declared{}).(*amqp.Declared)
		if n := len(d.TxnID); n == 0 || n > 32 || seen[string(d.TxnID)] {
			t.Errorf("%s: id %x", name, d.TxnID)
		}
		seen[string(d.TxnID)] = true
		c.commit(bytes.Clone(d.TxnID))
	}
	for range 100 {
		id := string(c.declare())
		if seen[id] {
			t.Fatalf("id %x again", id)
		}
		seen[id] = true
		c.rollback([]byte(id))
	}
	p.closeExpectingNothing()
}

// Row 82.
func TestDischargeAndDeclareCanBePipelined(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	c, l := s.coordinator(), s.sender(q)
	txn := c.declare()
	for i := range 20 {
		l.send(text(fmt.Sprint(i)), in(txn), func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) })
		first := c.sendDischarge(txn, i%2 == 1)
		second := c.send(msgcodec.AppendAMQPValue(nil, &amqp.Declare{}))
		answered := map[uint32]amqp.DeliveryState{}
		for len(answered) < 2 {
			d := expect[*amqp.Disposition](p)
			if !d.Settled {
				t.Fatalf("not settled: %+v", d)
			}
			answered[d.First] = d.State
		}
		if _, ok := answered[first].(*amqp.Accepted); !ok {
			t.Fatalf("the discharge: %+v", answered[first])
		}
		txn = bytes.Clone(answered[second].(*amqp.Declared).TxnID)
	}
	p.closeExpectingNothing()
	wantQueue(t, q, "0", "2", "4", "6", "8", "10", "12", "14", "16", "18")
}

// Rows 83 and T2.
func TestPresettledControlMessageDetachesTheLink(t *testing.T) {
	settled := func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) }
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	c.send(msgcodec.AppendAMQPValue(nil, &amqp.Declare{}), settled)
	c.wantDetach()
	c = s.coordinator()
	txn := c.declare()
	c.send(msgcodec.AppendAMQPValue(nil, &amqp.Discharge{TxnID: txn}), settled)
	c.wantDetach()
	p.closeExpectingNothing()
}

// A global-id is refused with a rejection, or with a Detach if the source does not support rejected.
//
// Rows 84, T4 and T5.
func TestGlobalIDIsRefused(t *testing.T) {
	p := open(t)
	s := p.begin()
	declare := msgcodec.AppendAMQPValue(nil, &amqp.Declare{GlobalID: []byte("x")})
	c := s.coordinator(amqp.OutcomeAccepted, amqp.OutcomeRejected)
	c.wantRejected(c.send(declare), amqp.ErrCondNotImplemented, amqp.ErrCondInvalidField)
	c = s.coordinator(amqp.OutcomeAccepted)
	c.send(declare)
	c.wantDetach(amqp.ErrCondNotImplemented, amqp.ErrCondInvalidField)
	p.closeExpectingNothing()
}

// Rows T2, T4 and T8.
func TestControlLinkAcceptsOnlyDeclareAndDischarge(t *testing.T) {
	p := open(t)
	c := p.begin().coordinator()
	txn := c.declare()
	for name, payload := range map[string][]byte{
		"a text": text("x"), "data": msgcodec.AppendData(nil, []byte("x")),
		"no body": msgcodec.AppendProperties(nil, &msgcodec.Properties{Subject: "s"}),
		"another described": msgcodec.AppendAMQPValue(nil,
			&msgcodec.Described{Descriptor: uint64(0x99), Value: msgcodec.List{}}),
	} {
		_ = c.wantRejected(c.send(payload))
		if t.Failed() {
			t.Fatal(name)
		}
	}
	_ = c.wantRejected(c.send(msgcodec.AppendAMQPValue(nil, &amqp.Declare{}), in(txn)))
	c.commit(txn)
	p.closeExpectingNothing()
}

// Sends over several links to several queues become visible together, at the commit. Each is answered within
// the transaction, before the Discharge.
//
// Rows 85, 86, T9 and T19.
func TestCommittedSendsBecomeVisibleTogether(t *testing.T) {
	a, b := queueName(t), queueName(t)
	p := open(t)
	s, other := p.begin(), p.begin()
	c := s.coordinator()
	txn := c.declare()
	la, lb, relay := s.sender(a), other.sender(b), s.sender("")
	la.post(txn, "1")
	lb.post(txn, "2")
	state := relay.want(relay.send(addressed(a, "3"), in(txn)), &amqp.TransactionalState{}).(*amqp.TransactionalState)
	if _, ok := state.Outcome.(*amqp.Accepted); !ok || !bytes.Equal(state.TxnID, txn) {
		t.Fatalf("the relay answers %+v", state)
	}
	wantQueue(t, a)
	wantQueue(t, b)
	c.commit(txn)
	wantQueue(t, a, "1", "3")
	wantQueue(t, b, "2")
	p.closeExpectingNothing()
}

// A delivery of several frames may name its transaction in every frame, or only in the first.
//
// Row T9.
func TestTransactionalSendMaySpanFrames(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	c, l := s.coordinator(), s.sender(q)
	txn := c.declare()
	for i, later := range []amqp.DeliveryState{of(txn, nil), nil} {
		payload := text(fmt.Sprint("message ", i))
		x := l.transfer()
		x.More, x.State = true, of(txn, nil)
		l.put(x, payload[:4])
		l.put(&amqp.Transfer{Handle: l.handle, State: later}, payload[4:])
		l.want(x.DeliveryID.V, &amqp.TransactionalState{})
	}
	wantQueue(t, q)
	c.commit(txn)
	p.closeExpectingNothing()
	wantQueue(t, q, "message 0", "message 1")
}

// On a link that settles second, a transactional send gets an unsettled answer. The commit stores it whether or
// not the sender has settled.
//
// Rows 86, T9 and T17.
func TestTransactionalSendCanSettleSecond(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	l := s.sender(q, func(a *amqp.Attach) { a.ReceiverSettleMode = amqp.ReceiverSettleSecond })
	txn := c.declare()
	for i := range 2 {
		id := l.send(text(fmt.Sprint(i)), in(txn))
		d := expect[*amqp.Disposition](p)
		state, ok := d.State.(*amqp.TransactionalState)
		if !ok || d.Settled || d.First != id {
			t.Fatalf("answered %+v", d)
		}
		if _, ok := state.Outcome.(*amqp.Accepted); !ok {
			t.Fatalf("the outcome is %+v", state.Outcome)
		}
		if i == 0 {
			s.send(&amqp.Disposition{Role: amqp.RoleSender, First: id, Settled: true, State: state})
		}
	}
	l.detach(true)
	c.commit(txn)
	p.closeExpectingNothing()
	wantQueue(t, q, "0", "1")
}

// A rollback discards sends, and returns settled messages to their positions with a higher count. Prefetched
// messages that are released afterwards follow them in order.
//
// Rows 88, 89, T6 and T15.
func TestRollbackDiscardsSendsAndKeepsOrder(t *testing.T) {
	q, other := filled(t, "1", "2", "3", "4"), queueName(t)
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	txn := c.declare()
	l, ms := s.receiveTexts(q, "1", "2", "3", "4")
	s.sender(other).post(txn, "never")
	s.settle(ms[0].id, of(txn, &amqp.Accepted{}))
	s.settle(ms[1].id, of(txn, &amqp.Accepted{}))
	c.rollback(txn)
	s.settle(ms[3].id, &amqp.Released{})
	s.settle(ms[2].id, &amqp.Released{})
	l.flow(4)
	for i, count := range []uint32{1, 1, 0, 0} {
		m := l.receive().wantText(fmt.Sprint(i + 1))
		if h := m.header(); h.DeliveryCount != count || h.FirstAcquirer {
			t.Errorf("%d comes with %+v, want count %d", i+1, h, count)
		}
	}
	p.closeExpectingNothing()
	wantQueue(t, other)
}

// The node settles unsettled outcomes on commit. After a rollback those deliveries stay with the receiver,
// which may settle them again, also in another transaction.
//
// Rows 90, T13, T16 and T17.
func TestUnsettledOutcomesAreSettledOnCommitOnly(t *testing.T) {
	q := filled(t, "1", "2")
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	_, ms := s.receiveTexts(q, "1", "2")
	txn := c.declare()
	s.settle(ms[0].id, of(txn, &amqp.Accepted{}), unsettled)
	s.settle(ms[1].id, of(txn, &amqp.Accepted{}), unsettled)
	c.rollback(txn) // fails if any other frame comes first
	txn = c.declare()
	s.settle(ms[0].id, of(txn, &amqp.Accepted{}), unsettled)
	done := c.discharged(txn)
	if len(done) != 1 || done[0].First != ms[0].id || !done[0].Settled {
		t.Fatalf("settled on commit: %+v", done)
	}
	if _, ok := done[0].State.(*amqp.Accepted); !ok {
		t.Errorf("the state is %+v", done[0].State)
	}
	s.settle(ms[1].id, &amqp.Accepted{})
	p.closeExpectingNothing()
	wantQueue(t, q)
}

// Rows 91 and T13.
func TestEveryOutcomeWorksInATransaction(t *testing.T) {
	q := filled(t, "1", "2", "3")
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	for _, commit := range []bool{false, true} {
		l, ms := s.receiveTexts(q, "1", "2", "3")
		txn := c.declare()
		s.settle(ms[0].id, of(txn, &amqp.Released{}))
		s.settle(ms[1].id, of(txn, &amqp.Modified{DeliveryFailed: true}))
		s.settle(ms[2].id, of(txn, &amqp.Rejected{}))
		if commit {
			c.commit(txn)
		} else {
			c.rollback(txn)
		}
		l.detach(true)
	}
	p.closeExpectingNothing()
	all := awaitTexts(t, q, "1", "2")
	if a, b := all[0].header().DeliveryCount, all[1].header().DeliveryCount; a != 1 || b != 2 {
		t.Errorf("counts %d and %d, want 1 (of the rollback) and 2", a, b)
	}
	wantQueue(t, q)
}

// Plain and transactional work on one link are independent. A session can have several transactions, and a
// transaction can span two sessions.
//
// Row 92.
func TestPlainAndTransactionalWorkAreIndependent(t *testing.T) {
	q, out := filled(t, "1", "2", "3", "4"), queueName(t)
	p := open(t)
	s, second := p.begin(), p.begin()
	c := s.coordinator()
	one, two := c.declare(), c.declare()
	_, ms := s.receiveTexts(q, "1", "2", "3", "4")
	l := s.sender(out)
	l.want(l.send(text("plain")), &amqp.Accepted{})
	l.post(one, "one")
	l.post(two, "two")
	second.sender(out).post(one, "one, second session")
	s.settle(ms[0].id, &amqp.Accepted{})
	s.settle(ms[1].id, of(one, &amqp.Accepted{}))
	s.settle(ms[2].id, of(two, &amqp.Accepted{}))
	c.rollback(two)
	wantQueue(t, out, "plain")
	c.commit(one)
	p.closeExpectingNothing()
	wantQueue(t, out, "one", "one, second session")
	awaitTexts(t, q, "3", "4")
	wantQueue(t, q)
}

// A Discharge with an unknown ID is rejected, or detaches the control link if its source does not support
// rejected. A Transfer, Disposition or Flow with one ends its link. Nothing is stored or consumed.
//
// Rows 93, 100, T4 and T6.
func TestUnknownTransactionIDIsRefusedEverywhere(t *testing.T) {
	q := filled(t, "1")
	p := open(t)
	s := p.begin()
	for _, id := range [][]byte{[]byte("none"), bytes.Repeat([]byte{1}, 24), {}} {
		c := s.coordinator()
		for _, fail := range []bool{false, true} {
			c.wantRejected(c.sendDischarge(id, fail), amqp.ErrCondTransactionUnknownID)
		}
		used := c.declare()
		c.commit(used)
		c.wantRejected(c.sendDischarge(used, false), amqp.ErrCondTransactionUnknownID)
		c.detach(true)
		c = s.coordinator(amqp.OutcomeAccepted)
		c.sendDischarge(id, false)
		c.wantDetach(amqp.ErrCondTransactionUnknownID)

		l := s.sender(q)
		l.send(text("never"), in(id))
		l.wantDetach(amqp.ErrCondTransactionUnknownID)
		l = s.sender(q)
		l.send(text("never"), in(id), func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) })
		l.wantDetach(amqp.ErrCondTransactionUnknownID)
		l, ms := s.receiveTexts(q, "1")
		s.settle(ms[0].id, of(id, &amqp.Accepted{}))
		l.wantDetach(amqp.ErrCondTransactionUnknownID)
		l = s.receiver(q)
		l.flow(1, acquiring(id))
		l.wantDetach(amqp.ErrCondTransactionUnknownID)
	}
	p.closeExpectingNothing()
	awaitTexts(t, q, "1")
	wantQueue(t, q)
}

// Ending the control link, its session or its connection rolls its transactions back at once.
//
// Rows 94 and T7.
func TestEndOfControlLinkRollsBack(t *testing.T) {
	for name, end := range map[string]func(p *peer, s *session, c *control){
		"detach":            func(_ *peer, _ *session, c *control) { c.detach(false) },
		"detach, closed":    func(_ *peer, _ *session, c *control) { c.detach(true) },
		"end":               func(_ *peer, s *session, _ *control) { s.end() },
		"close":             func(p *peer, _ *session, _ *control) { p.close() },
		"lost connection":   func(p *peer, _ *session, _ *control) { _ = p.nc.Close() },
		"error of a frame":  func(p *peer, _ *session, _ *control) { p.write([]byte{0, 0, 0, 1}) },
		"error of a handle": func(_ *peer, s *session, _ *control) { s.send(&amqp.Detach{Handle: 99}); s.wantEnd() },
	} {
		t.Run(name, func(t *testing.T) {
			q, out := filled(t, "1"), queueName(t)
			p := open(t)
			s, work := p.begin(), p.begin()
			c := s.coordinator()
			txn := c.declare()
			_, ms := work.receiveTexts(q, "1")
			work.settle(ms[0].id, of(txn, &amqp.Accepted{}))
			work.sender(out).post(txn, "never")
			end(p, s, c)
			awaitTexts(t, q, "1")
			wantQueue(t, out)
		})
	}
}

// A refused send makes the commit fail, whether or not the client was told. A rollback still succeeds.
//
// Rows 95, 96, T11 and T12.
func TestRefusedSendFailsTheCommit(t *testing.T) {
	q := queueName(t)
	bad := addressed("$nobody", "x")
	settled := func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) }
	p := open(t)
	s := p.begin()
	c, l := s.coordinator(), s.sender(q)
	for name, fail := range map[string]func(txn []byte){
		"told": func(txn []byte) {
			relay := s.sender("")
			tag := []byte{5}
			state := relay.want(relay.send(bad, in(txn), func(x *amqp.Transfer) { x.DeliveryTag = tag }), &amqp.TransactionalState{}).(*amqp.TransactionalState)
			x, ok := state.Outcome.(*amqp.Rejected)
			if !ok {
				t.Fatalf("answered %+v", state)
			}
			wantCondition(t, x.Error, amqp.ErrCondNotFound)
			wantTag(t, x.Error, tag)
		},
		"pre-settled": func(txn []byte) { s.sender("").send(bad, in(txn), settled) },
		"detached": func(txn []byte) {
			relay := s.sender("", func(a *amqp.Attach) { a.Source.Outcomes = []msgcodec.Symbol{amqp.OutcomeAccepted} })
			relay.send(bad, in(txn))
			relay.wantDetach(amqp.ErrCondNotFound)
		},
		"broken, pre-settled": func(txn []byte) { l.send([]byte{1}, in(txn), settled) },
	} {
		t.Run(name, func(t *testing.T) {
			txn := c.declare()
			l.post(txn, "never")
			fail(txn)
			c.wantRejected(c.sendDischarge(txn, false), amqp.ErrCondTransactionRollback)
			txn = c.declare()
			fail(txn)
			c.rollback(txn)
		})
	}
	c.commit(c.declare())
	p.closeExpectingNothing()
	wantQueue(t, q)
}

// If the control link's source does not support rejected, the failed commit detaches the link with the error.
//
// Rows 95 and T4.
func TestFailedCommitDetachesIfItCannotReject(t *testing.T) {
	p := open(t)
	s := p.begin()
	c := s.coordinator(amqp.OutcomeAccepted)
	txn := c.declare()
	s.sender("").send(addressed("$nobody", "x"), in(txn), func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) })
	c.sendDischarge(txn, false)
	c.wantDetach(amqp.ErrCondTransactionRollback)
	p.closeExpectingNothing()
}

// Qpid JMS takes amqp:transaction:rollback to mean that the outcome is in doubt, so it gets another condition.
//
// Row 95.
func TestFailedCommitIsNotInDoubtForQpidJMS(t *testing.T) {
	p := open(t, func(o *amqp.Open) { o.Properties = msgcodec.Map{{Key: amqp.PropProduct, Value: "QpidJMS"}} })
	s := p.begin()
	c := s.coordinator()
	txn := c.declare()
	s.sender("").send(addressed("$nobody", "x"), in(txn), func(x *amqp.Transfer) { x.Settled = msgcodec.Some(true) })
	if e := c.wantRejected(c.sendDischarge(txn, false)); e.Condition == amqp.ErrCondTransactionRollback {
		t.Errorf("the condition is %s", e.Condition)
	}
	p.closeExpectingNothing()
}

// Rows 97 and T10.
func TestPartialDeliveryAtDischargeEndsTheControlLink(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	c, l, other := s.coordinator(), s.sender(q), s.sender(q)
	txn := c.declare()
	other.post(txn, "never")
	x := l.transfer()
	x.More, x.State = true, of(txn, nil)
	l.put(x, text("never")[:4])
	c.sendDischarge(txn, false)
	c.wantDetach(amqp.ErrCondTransactionRollback)
	p.close()
	wantQueue(t, q)
}

// Settling one delivery in two open transactions ends the control link, and neither commits.
//
// Rows 98 and T14.
func TestDeliveryCannotBeInTwoTransactions(t *testing.T) {
	for name, other := range map[string]func(one []byte) amqp.DeliveryState{
		"transacted": func(txn []byte) amqp.DeliveryState { return of(txn, &amqp.Accepted{}) },
	} {
		t.Run(name, func(t *testing.T) {
			q, out := filled(t, "1"), queueName(t)
			p := open(t)
			s := p.begin()
			c := s.coordinator()
			one, two := c.declare(), c.declare()
			_, ms := s.receiveTexts(q, "1")
			s.sender(out).post(one, "never")
			s.settle(ms[0].id, of(one, &amqp.Accepted{}), unsettled)
			s.settle(ms[0].id, other(two), unsettled)
			c.wantDetach(amqp.ErrCondTransactionRollback)
			p.close()
			awaitTexts(t, q, "1")
			wantQueue(t, out)
		})
	}
}

// Rows 98, T12 and T14.
func TestPlainOutcomeForTransactionalDeliveryFailsTheCommit(t *testing.T) {
	q := filled(t, "1")
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	txn := c.declare()
	_, ms := s.receiveTexts(q, "1")
	s.settle(ms[0].id, of(txn, &amqp.Accepted{}), unsettled)
	s.settle(ms[0].id, &amqp.Released{})
	c.wantRejected(c.sendDischarge(txn, false), amqp.ErrCondTransactionRollback)
	p.close()
	awaitTexts(t, q, "1")
}
