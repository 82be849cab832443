package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func TestLossOfAReceiverThatWorksAheadCountsOnceTheCauseIsKnown(t *testing.T) {
	const maxFailures = 10 // the default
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
