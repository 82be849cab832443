package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// A transactional send, settled or not, may cross the broker's detach of its link. The transaction is then
// rolled back rather than committed without it (T11).
func TestTransactedSendOnAnEndedLink(t *testing.T) {
	for _, settled := range []bool{false, true} {
		r := newRig(t)
		p, owner := r.open("app"), r.open("owner")
		temporary, ev := owner.attach(owner.begin(), dynamicSource(nil))
		s := p.begin()
		k := p.coordinator(s)
		kept := p.sender(s, "q")
		l := p.sender(s, ev.Attach.Source.Address.V, func(a *amqp.Attach) {
			if settled {
				a.SenderSettleMode = amqp.SenderSettleSettled
			}
		})
		id := k.declare()
		p.sendIn(id, kept, "1")
		p.deaf = true
		_ = temporary.Detach(true, nil)
		r.pump()
		p.send(l, engine.Transfer{Payload: [][]byte{text("2")}, State: inTx(id, nil), Settled: settled})
		r.pump()
		p.deaf = false
		p.wantDetached(l, amqp.ErrCondResourceDeleted)
		wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
		r.wantDepth("q", "0/0")
		id = k.declare() // the next transaction is unaffected
		p.sendIn(id, kept, "3")
		k.commit(id)
		r.wantDepth("q", "1/0")
	}
}

// A transaction is also rolled back if its settlement crosses the broker's detach of the link (T12).
func TestTransactedOutcomeOnAnEndedLink(t *testing.T) {
	r := newRig(t)
	r.fill("gone", "1")
	p := r.open("app")
	s := p.begin()
	k := p.coordinator(s)
	kept := p.sender(s, "q")
	l := p.receiver(s, "gone", 5)
	m := p.want("1")[0]
	id := k.declare()
	p.sendIn(id, kept, "2")
	p.deaf = true
	r.log.queue = append(r.log.queue, command.Append(nil, &command.QueueDelete{Request: 1, Name: "gone"}))
	r.pump()
	m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
	r.pump()
	p.deaf = false
	p.wantDetached(l, amqp.ErrCondResourceDeleted)
	wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
	r.wantDepth("q", "0/0")
}
