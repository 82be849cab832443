package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// When capacity is low, new senders get no credit and existing ones lose theirs, but queries continue. The
// credit returns with the capacity [8.5].
func TestLowCapacityWithholdsCredit(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	before := p.sender(s, "q")
	if before.Credit() == 0 {
		t.Fatal("no credit for a new sender")
	}
	r.log.capacity = command.CapacityLow
	r.wait(2 * time.Second)
	later, asking := p.sender(s, "q"), p.sender(s, gateway.AddressOutcome)
	if before.Credit() != 0 || later.Credit() != 0 {
		t.Fatalf("credit %d and %d with low capacity", before.Credit(), later.Credit())
	}
	if asking.Credit() == 0 {
		t.Fatal("no credit for queries")
	}
	r.log.capacity = command.CapacityOK
	r.wait(time.Second)
	if before.Credit() == 0 || later.Credit() == 0 {
		t.Fatalf("credit %d and %d with enough capacity", before.Credit(), later.Credit())
	}
	wantState[*amqp.Accepted](t, p.sendText(before, "x")[0], true)
}

// When the cluster is full, a send is refused without being proposed, and a transaction that sends is rolled
// back. Settlements still succeed [8.5].
func TestFullClusterRefusesSends(t *testing.T) {
	r := newRig(t)
	p, s := r.fill("q", "a", "b", "c")
	p.receiver(s, "q", 3)
	r.pump()
	got := p.want("a b c")
	l, k := p.sender(p.begin(), "q"), p.coordinator(s) // a session that receives would count as a worker
	sending, settling := k.declare(), k.declare()
	r.log.capacity = command.CapacityFull
	bodies := r.log.bodies
	wantRejected(t, p.sendText(l, "x")[0], amqp.ErrCondResourceLimitExceeded)
	if r.log.bodies != bodies {
		t.Error("a refused send was proposed")
	}
	p.sendIn(sending, l, "x")
	err := wantRejected(t, k.discharge(sending, false), amqp.ErrCondTransactionRollback)
	if v, _ := err.Info.Lookup(string(amqp.InfoReason)); v != command.ReasonLimit {
		t.Errorf("rolled back: %v", v)
	}
	got[0].d.Dispose(accepted, true)
	got[1].d.Dispose(inTx(settling, accepted), true)
	r.pump()
	k.commit(settling)
	r.wantDepth("q", "1/1")
}

// All open transactions of a node share a memory budget. One that exceeds it by itself is rolled back. A
// transaction frees its share however it ends [8.14].
func TestTransactionsShareABudget(t *testing.T) {
	r := newRig(t, settings{Dev: true, Budget: budget.New(budget.Plan(8 * 30_000))})
	held := func(want int64) {
		t.Helper()
		if got := r.node.Budget().Usage()[budget.Input].Bytes; got != want {
			t.Fatalf("%d bytes are held, want %d", got, want)
		}
	}
	large := strings.Repeat("x", 20_000)
	one := int64(budget.Grain)
	open := func(container string) (*pair, *control, *engine.Link, []byte) {
		p := r.open(container)
		s := p.begin()
		k, l := p.coordinator(s), p.sender(s, "q")
		id := k.declare()
		p.sendIn(id, l, large)
		return p, k, l, id
	}
	_, k1, l1, id1 := open("a")
	p2, _, _, _ := open("b")
	held(2 * one)
	d := k1.p.sendIn(id1, l1, large)
	wantRejected(t, k1.discharge(id1, false), amqp.ErrCondTransactionRollback)
	x, ok := d.State.(*amqp.TransactionalState)
	if !ok || !strings.Contains(x.Outcome.(*amqp.Rejected).Error.Description, command.ReasonTooLarge) {
		t.Errorf("the operation beyond the budget: %+v", d.State)
	}
	held(one)
	r.wantDepth("q", "0/0")
	_, k3, _, id3 := open("c")
	held(2 * one)
	k3.commit(id3)
	held(one)
	p2.lose(command.EndReset)
	held(0)
	p4, _, _, _ := open("d")
	held(one)
	p4.fe.EndEpoch("over", r.now)
	held(0)
	p5, k5, _, id5 := open("e")
	k5.rollback(id5)
	held(0)
	p5.fe.Lost(command.EndSilent, r.now)
	held(0)
}
