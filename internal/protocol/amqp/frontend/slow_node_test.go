package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

func TestSlowNodeMovesOnlyClientsThatLoseNothing(t *testing.T) {
	type work func(*pair, *engine.Session)
	plain := func(*amqp.Open) {}
	declares := func(o *amqp.Open) { o.Properties = message.Map{{Key: amqp.PropReconnects, Value: true}} }
	hasOneURL := func(o *amqp.Open) {
		resumableClient(1, 0)(o)
		o.Properties = append(o.Properties, message.Map{{Key: amqp.PropReconnects, Value: false}}...)
	}
	commit := func(p *pair, s *engine.Session) {
		k := p.coordinator(s)
		id := k.declare()
		p.sendIn(id, p.sender(s, "q"), "x")
		k.discharge(id, false)
	}
	commitSlowly := func(p *pair, s *engine.Session) {
		k := p.coordinator(s)
		id := k.declare()
		p.sendIn(id, p.sender(s, "slow"), "x")
		p.r.log.held = true
		k.discharge(id, false)
	}
	send := func(p *pair, s *engine.Session) { p.sendText(p.sender(s, "other"), "x") }
	sendAndForget := func(p *pair, s *engine.Session) {
		p.send(p.sender(s, "other"), engine.Transfer{Settled: true, Payload: [][]byte{text("x")}})
	}
	acknowledge := func(p *pair, s *engine.Session) {
		p.receiver(s, "q", 1)
		p.want("x")[0].d.Dispose(&amqp.Accepted{}, true)
	}
	for _, c := range []struct {
		name   string
		client func(*amqp.Open)
		work   []work
		moves  bool
	}{
		{"a plain client", plain, []work{commit}, false},
		{"only transactions", declares, []work{commit}, true},
		{"no work yet", declares, nil, false},
		{"a send outside a transaction", declares, []work{commit, send}, false},
		{"an acknowledgement outside a transaction", declares, []work{commit, acknowledge}, false},
		{"a resumable client", resumableClient(1, 0), []work{send}, true},
		{"no other node to go to", hasOneURL, []work{send}, false},
		{"an unconfirmed send", resumableClient(1, 0), []work{sendAndForget}, false},
		{"a commit that takes long", resumableClient(1, 0), []work{commitSlowly}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			p := r.open("a", c.client)
			s := p.begin()
			for _, do := range c.work {
				do(p, s)
				r.pump()
			}
			r.log.slow = true
			r.wait(3 * time.Second)
			if c.moves {
				p.find(engine.Closed)
			} else {
				p.none(engine.Closed)
			}
		})
	}
}
