package frontend

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A message that arrives after a drain must not overtake one that the consumer returns before it gives credit again.
// Qpid JMS does this in every rollback().
func TestReturnedMessageKeepsItsPlaceAfterADrain(t *testing.T) {
	for name, giveBack := range map[string]func(*control, []byte, *engine.Delivery){
		"release": func(_ *control, _ []byte, d *engine.Delivery) { d.Dispose(&amqp.Released{}, true) },
		"failure": func(_ *control, _ []byte, d *engine.Delivery) { d.Dispose(&amqp.Modified{DeliveryFailed: true}, true) },
		"rollback": func(k *control, id []byte, d *engine.Delivery) {
			d.Dispose(inTx(id, &amqp.Accepted{}), true)
			k.send(controlMessage(nil, &amqp.Discharge{TxnID: id, Fail: true}))
		},
	} {
		for when, sameRead := range map[string]bool{"later": false, "in the same read": true} {
			t.Run(name+" with credit "+when, func(t *testing.T) {
				r := newRig(t)
				r.fill("q", "1")
				p := r.open("app")
				s := p.begin()
				k, l := p.coordinator(s), p.receiver(s, "q", 10)
				id, first := k.declare(), p.want("1")[0]
				setCredit(t, l, 9, true)
				r.pump()
				p.sendText(p.sender(s, "q"), "2")
				giveBack(k, id, first.d)
				p.cl.Flush() // or the Flow would pass the frames that are queued
				if !sameRead {
					r.pump()
				}
				setCredit(t, l, 10, false)
				p.want("1 2")
			})
		}
	}
}

// A worker that has prefetched starts again with one message at a time, and asks for it right after each return.
func TestFailedMessageKeepsItsPlaceAfterThePrefetchShrinks(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2", "3")
	p := r.open("app")
	l := p.receiver(p.begin(), "q", 10)
	prefetched := p.want("1 2 3")
	setCredit(t, l, 7, true)
	r.pump()
	for _, m := range prefetched {
		m.d.Dispose(&amqp.Released{}, true)
	}
	for range 3 {
		p.cl.Flush()
		setCredit(t, l, 1, false)
		p.want("1")[0].d.Dispose(&amqp.Modified{DeliveryFailed: true}, true)
	}
}

func setCredit(t *testing.T, l *engine.Link, credit uint32, drain bool) {
	t.Helper()
	testkit.Must(t, l.SetCredit(credit, drain))
}

// The defence in stale.go must not affect Qpid JMS's rollback() and close(), or other clients.
func TestOnlyARollbackWithStalePrefetchEndsTheConnection(t *testing.T) {
	for name, c := range map[string]struct {
		link                            string
		second, drains, closing, forced bool
	}{
		"commit after a failover": {link: qpidCoordinator, forced: true},
		"rollback":                {link: qpidCoordinator, drains: true},
		"closing session":         {link: qpidCoordinator, closing: true},
		"second transaction":      {link: qpidCoordinator, second: true},
		"another client":          {link: "control"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.fill("q", "1", "2")
			p := r.open("app", qpidJMS)
			s := p.begin()
			k := p.coordinator(s, named(c.link))
			if c.second {
				k.commit(k.declare())
			}
			id, l := k.declare(), p.receiver(s, "q", 10)
			p.want("1 2")[0].d.Dispose(inTx(id, &amqp.Accepted{}), true)
			if c.drains {
				setCredit(t, l, 8, true)
				r.pump()
			}
			discharge := k.send(controlMessage(nil, &amqp.Discharge{TxnID: id, Fail: true}))
			if !c.closing {
				k.send(controlMessage(nil, &amqp.Declare{}))
			}
			r.pump()
			if ended, answered := p.fe.Done(), discharge.State != nil; ended != c.forced || answered == ended {
				t.Errorf("connection ended: %v, discharge answered: %v", ended, answered)
			}
		})
	}
}
