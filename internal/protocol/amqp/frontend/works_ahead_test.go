package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func TestLossOfAReceiverThatWorksAheadCountsOnceTheCauseIsKnown(t *testing.T) {
	const maxFailures = 10
	reset := func(p *pair) { p.lose(command.EndReset) }
	silence := func(p *pair) {
		p.deaf = true
		p.r.log.lease = time.Hour
		p.r.now = p.r.now.Add(DefaultIdleTimeout + time.Second)
		p.fe.Tick(p.r.now)
		p.r.pump()
	}
	for name, c := range map[string]struct {
		ahead   bool
		credit  uint32
		lose    func(*pair)
		excused int
	}{
		"reset":             {true, 2, reset, 1},
		"silence":           {true, 2, silence, 1},
		"one delivery":      {true, 1, reset, 0},
		"ordinary receiver": {false, 2, reset, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.operate(&command.PolicyPut{Request: 1, Pattern: "q", Values: []command.PolicyValue{
				{Setting: command.MaxFailures, Number: maxFailures},
			}})
			r.fill("q", "1", "2")
			for range maxFailures + c.excused {
				r.wantDepth("q", "2/0")
				p := r.open("worker")
				p.receiver(p.begin(), "q", c.credit, func(a *amqp.Attach) {
					a.Properties = message.Map{{Key: amqp.PropWorksAhead, Value: c.ahead}}
				})
				r.pump()
				c.lose(p)
			}
			r.wantDepth("DLQ.q", "1/0")
		})
	}
}

func TestNewSettleTimeoutReturnsTheMessagesOfAReceiverThatWorksAhead(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1", "2", "3")
	p := r.open("worker")
	l := p.receiver(p.begin(), "q", 2, func(a *amqp.Attach) {
		a.Properties = message.Map{{Key: amqp.PropWorksAhead, Value: true}}
	})
	r.operate(&command.PolicyPut{Request: 1, Pattern: "q", Values: []command.PolicyValue{
		{Setting: command.MaxFailures, Number: 1}, {Setting: command.SettleTimeout, Number: 60_000},
	}})
	r.pump()
	p.wantDetached(l, amqp.ErrCondDetachForced)
	r.wantDepth("q", "3/0")
}

func TestDeclareBehindOurClientsCommitIsAnsweredWithIt(t *testing.T) {
	r := newRig(t)
	p := r.open("ours", resumableClient(1, 1))
	s := p.begin()
	k := p.coordinator(s)
	id := k.declare()
	p.sendIn(id, p.sender(s, "q"), "x")
	commit := k.send(controlMessage(nil, &amqp.Discharge{TxnID: id}))
	next := k.send(controlMessage(nil, &amqp.Declare{}))
	before := p.wrote
	p.move()
	if p.wrote != before {
		t.Errorf("%d bytes came before the decision", p.wrote-before)
	}
	r.pump()
	wantState[*amqp.Accepted](t, commit, true)
	k.commit(wantState[*amqp.Declared](t, next, true).TxnID)
}
