package engine

import (
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

var inTx = &amqp.TransactionalState{TxnID: []byte("tx"), Outcome: &amqp.Accepted{}}

func transferOf(handle, id uint32, state amqp.DeliveryState, more bool) amqp.Transfer {
	return amqp.Transfer{Handle: handle, DeliveryID: message.Some(id), DeliveryTag: []byte{
		byte(id),
	}, State: state, More: more}
}

// A transactional transfer on a link or session that we have ended is reported as Stray. A plain one is not
// (T11).
func TestStrayTransfer(t *testing.T) {
	work := &amqp.TransactionalState{TxnID: []byte("tx")}
	for name, c := range map[string]struct {
		do   func(p *rawPeer, l *Link)
		want []string
	}{
		"detached": {func(p *rawPeer, l *Link) {
			_ = l.Detach(true, nil)
			p.xfer(transferOf(0, 0, work, false), "1")
		}, []string{"Stray tx(tx)"}},
		"plainly": {func(p *rawPeer, l *Link) {
			_ = l.Detach(true, nil)
			p.xfer(transferOf(0, 0, nil, false), "1")
		}, nil},
		"in part": {func(p *rawPeer, l *Link) {
			p.xfer(transferOf(0, 0, work, true), "1")
			_ = l.Detach(true, nil)
			p.xfer(amqp.Transfer{}, "2")
		}, []string{"Stray tx(tx)"}},
		"too large": {func(p *rawPeer, _ *Link) {
			p.xfer(transferOf(0, 0, work, false), "a message that is longer than it may be")
		}, []string{"LinkDetached link closed link amqp:link:message-size-exceeded remote=false", "Stray tx(tx)"}},
		"of an ended session": {func(p *rawPeer, l *Link) {
			_ = l.Session().End(nil)
			p.xfer(transferOf(0, 0, work, false), "1")
		}, []string{"Stray tx(tx)"}},
	} {
		t.Run(name, func(t *testing.T) {
			p, l := attached(t, Config{Server: true, MaxMessageSize: 20}, amqp.RoleSender)
			_ = l.SetCredit(5, false)
			p.frames()
			c.do(p, l)
			p.wantEvents(c.want...)
		})
	}
}

// A transactional disposition of a delivery that our Detach has dropped is reported as Stray, until the peer
// has detached too. Dispositions of unknown or already settled deliveries are not (T12).
func TestStrayDisposition(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleReceiver)
	other := p.attach("other", 1, amqp.RoleReceiver)
	p.send(0, grant(0, 0, 9))
	p.send(0, grant(1, 0, 9))
	for _, x := range []*Link{l, other, l} {
		if _, err := x.Send(Transfer{Tag: []byte("t"), Payload: [][]byte{{1}}}); err != nil {
			t.Fatal(err)
		}
		p.frames()
	}
	p.send(0, &amqp.Disposition{Role: amqp.RoleReceiver, First: 0, Settled: true, State: inTx})
	eventsOf(p.c)
	_ = l.Detach(true, nil)
	dispose := func(first, last uint32) {
		p.send(0,
			&amqp.Disposition{Role: amqp.RoleReceiver, First: first, Last: message.Some(last), Settled: true, State: inTx})
	}
	dispose(0, 0)
	p.wantEvents()
	dispose(0, 1)
	p.wantEvents("Disposed other [1] settled tx(tx accepted)")
	dispose(1, 2)
	p.wantEvents("Stray tx(tx accepted)")
	p.send(0, &amqp.Disposition{Role: amqp.RoleReceiver, First: 2, Settled: true, State: &amqp.Accepted{}})
	p.wantEvents()
	p.send(0, &amqp.Detach{Handle: 0, Closed: true})
	p.wantEvents("LinkDetached link closed")
	dispose(1, 2)
	p.wantEvents()
}
