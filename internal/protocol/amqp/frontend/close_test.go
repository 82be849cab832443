package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// holdOneMessage returns a session with an unsettled message, and stalls the log.
func (r *rig) holdOneMessage() *resumed {
	r.fill("q", "1")
	c := r.resumableSession()
	c.p.receiver(c.s, "q", 1, second)
	c.p.want("1")
	r.log.held = true
	return c
}

func TestEndIsAnsweredOnceItsMessagesHaveReturned(t *testing.T) {
	r := newRig(t)
	c := r.holdOneMessage()
	_ = c.s.End(nil)
	r.pump()
	c.p.none(engine.SessionEnded)
	r.log.held = false
	r.wantDepth("q", "1/0")
	c.p.find(engine.SessionEnded)
}

func TestCloseOfAConsumerWaitsButAlwaysEnds(t *testing.T) {
	for name, release := range map[string]func(*rig, *pair){
		"applied":     func(r *rig, _ *pair) { r.log.held = false },
		"overdue":     func(r *rig, p *pair) { p.fe.Tick(r.now.Add(5 * time.Second)) },
		"node stops":  func(r *rig, p *pair) { p.fe.Stop("test", r.now) },
		"epoch ends":  func(r *rig, p *pair) { p.fe.EndEpoch("test", r.now) },
		"socket lost": func(r *rig, p *pair) { p.fe.Lost(command.EndReset, r.now) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			c := r.holdOneMessage()
			_ = c.s.End(nil) // as the Go client does, so the connection has no consumer left
			_ = c.p.cl.Close(nil)
			r.pump()
			r.wait(4 * time.Second)
			c.p.fe.Stop("test", r.now) // only a second one is urgent
			r.pump()
			c.p.none(engine.Closed)
			release(r, c.p)
			r.pump()
			if closed := c.p.find(engine.Closed); closed.Err != nil || !c.p.fe.Done() {
				t.Errorf("the answer has the error %v, and Done is %v", closed.Err, c.p.fe.Done())
			}
			r.log.held = false
			r.wantDepth("q", "1/0")
		})
	}
}

func TestCloseOfASenderDoesNotWaitForTheLog(t *testing.T) {
	r := newRig(t)
	p, _ := r.fill("q", "1")
	r.log.held = true
	_ = p.cl.Close(nil)
	r.pump()
	p.find(engine.Closed)
}

// Proton's close hangs if its idle time-out passes meanwhile.
func TestHeartbeatsContinueWhileACloseWaits(t *testing.T) {
	r := newRig(t)
	p := r.open("c", func(o *amqp.Open) { o.IdleTimeout = message.Some[uint32](1000) })
	p.receiver(p.begin(), "q", 1)
	r.log.held = true
	_ = p.cl.Close(nil)
	r.pump()
	for range 8 {
		r.now = r.now.Add(500 * time.Millisecond)
		next := p.fe.Tick(r.now).Sub(r.now)
		if out := p.fe.TakeOutput(nil, r.now); len(out) == 0 || next > 500*time.Millisecond || p.fe.Done() {
			t.Fatalf("the output is %x, and the next tick is in %v", out, next)
		}
	}
}
