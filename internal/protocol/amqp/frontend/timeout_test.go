package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

var shortTimeouts = settings{Dev: true, TxIdle: 2 * time.Second, TxTotal: 5 * time.Second}

// Rows T20.
func TestTransactionTimeoutsCountFromTheFirstOperation(t *testing.T) {
	for _, first := range []string{"send", "settle", "acquire"} {
		t.Run(first, func(t *testing.T) {
			r := newRig(t, shortTimeouts)
			p := r.open("c")
			s := p.begin()
			k, out, in := p.coordinator(s), p.sender(s, "out"), p.receiver(s, "in", 0)
			id := k.declare()
			if first == "acquire" {
				p.acquire(in, 1, id)
			} else if err := in.SetCredit(1, false); err != nil {
				t.Fatal(err)
			}
			r.wait(6 * time.Second)
			if first == "send" {
				p.sendIn(id, out, "x")
			} else {
				p.sendText(p.sender(s, "in"), "1")
				m := p.want("1")[0]
				if first == "acquire" {
					r.wait(1500 * time.Millisecond)
				}
				m.d.Dispose(inTx(id, &amqp.Accepted{}), true)
				r.pump()
			}
			r.wait(1500 * time.Millisecond)
			k.commit(id)
			r.wantDepth("in", "0/0")
		})
	}
}

func TestThrottledTransactionIsNotIdle(t *testing.T) {
	for pause, commits := range map[time.Duration]bool{4 * time.Second: true, 6 * time.Second: false} {
		r := newRig(t, shortTimeouts)
		p := r.open("c")
		s := p.begin()
		k, out := p.coordinator(s), p.sender(s, "out")
		id := k.declare()
		p.sendIn(id, out, "x")
		r.log.capacity = command.CapacityLow
		r.wait(pause)
		r.log.capacity = 0
		if commits {
			k.commit(id)
		} else {
			_ = wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionTimeout)
		}
	}
}

func TestClientIsNotIdleWhileTheNodeDoesNotRead(t *testing.T) {
	r := newRig(t, settings{Dev: true, IdleTimeout: time.Second})
	p := r.open("c")
	l := p.sender(p.begin(), "q")
	r.log.held = true
	p.send(l, engine.Transfer{Payload: [][]byte{message.AppendData(nil, make([]byte, 2*gateway.MaxBacklog))}})
	r.pump()
	r.wait(3 * time.Second)
	if p.fe.Done() {
		t.Fatal("the connection was closed for a silence that the node caused")
	}
	r.log.held = false
	r.wait(2 * time.Second)
	if !p.fe.Done() {
		t.Fatal("a silent connection stays open")
	}
}

// An idle connection ticks every few seconds. Two short elections at two of its ticks are not one long outage.
func TestTwoShortLeaseGapsCloseNoConnection(t *testing.T) {
	r := newRig(t)
	p := r.open("c")
	for start := r.now; r.now.Sub(start) <= 2*idleTick; r.now = p.fe.Tick(r.now) {
		r.log.lease = time.Second
		if r.now.Sub(start)%idleTick < time.Second {
			r.log.lease = 0
		}
	}
	if p.fe.Done() {
		t.Fatal("the connection was closed, although no gap lasted longer than a second")
	}
}
