package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// T11: a message that was sent in a transaction, settled or not, before its client heard that the link had been ended here is not left out of a commit: there
// is none.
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
		id = k.declare() // the next one is none the worse
		p.sendIn(id, kept, "3")
		k.commit(id)
		r.wantDepth("q", "1/0")
	}
}

// T12: nor is an outcome for a delivery that went with such a link.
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
