package amqp

import (
	"bytes"
	"fmt"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// control is a coordinator link.
type control struct{ *link }

func coordinatorAttach(outcomes ...msgcodec.Symbol) *amqp.Attach {
	a := amqp.NewAttach(fmt.Sprintf("c-%d", names.Add(1)), amqp.RoleSender)
	a.InitialDeliveryCount = msgcodec.Some(uint32(0))
	a.Source = &amqp.Source{Outcomes: outcomes}
	a.Coordinator = &amqp.Coordinator{Capabilities: []msgcodec.Symbol{amqp.CapLocalTransactions}}
	return a
}

// coordinator attaches a control link and waits for credit.
func (s *session) coordinator(outcomes ...msgcodec.Symbol) *control {
	s.p.t.Helper()
	l := s.attached(coordinatorAttach(outcomes...))
	if l.attach.Coordinator == nil {
		s.p.t.Fatalf("refused: %+v", expect[*amqp.Detach](s.p).Error)
	}
	if f := s.p.linkFlow(); f.LinkCredit.V < 2 {
		s.p.t.Fatalf("a coordinator gives at least two credits: %+v", f)
	}
	return &control{l}
}

// declare begins a transaction.
func (c *control) declare() []byte {
	c.s.p.t.Helper()
	d := c.want(c.send(msgcodec.AppendAMQPValue(nil, &amqp.Declare{})), &amqp.Declared{}).(*amqp.Declared)
	return bytes.Clone(d.TxnID)
}

func (c *control) sendDischarge(txn []byte, fail bool) uint32 {
	c.s.p.t.Helper()
	return c.send(msgcodec.AppendAMQPValue(nil, &amqp.Discharge{TxnID: txn, Fail: fail}))
}

// commit commits a transaction, which must succeed.
func (c *control) commit(txn []byte) {
	c.s.p.t.Helper()
	c.want(c.sendDischarge(txn, false), &amqp.Accepted{})
}

// rollback rolls a transaction back, which must succeed.
func (c *control) rollback(txn []byte) {
	c.s.p.t.Helper()
	c.want(c.sendDischarge(txn, true), &amqp.Accepted{})
}

// in puts a transfer into a transaction.
func in(txn []byte) func(*amqp.Transfer) {
	return func(x *amqp.Transfer) { x.State = &amqp.TransactionalState{TxnID: txn} }
}

// of wraps an outcome in a transaction's state.
func of(txn []byte, outcome amqp.DeliveryState) *amqp.TransactionalState {
	return &amqp.TransactionalState{TxnID: txn, Outcome: outcome}
}

// post sends a text in a transaction and waits for its provisional acceptance.
func (l *link) post(txn []byte, s string) {
	l.s.p.t.Helper()
	state := l.want(l.send(text(s), in(txn)), &amqp.TransactionalState{}).(*amqp.TransactionalState)
	if _, ok := state.Outcome.(*amqp.Accepted); !ok || !bytes.Equal(state.TxnID, txn) {
		l.s.p.t.Fatalf("answered %+v, want accepted in %x", state, txn)
	}
}
