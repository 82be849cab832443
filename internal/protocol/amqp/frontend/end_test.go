package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// A partly written message may have been seen, so it does not count as unwritten when the connection ends (C8).
func TestPartlyWrittenIsWritten(t *testing.T) {
	r := newRig(t)
	r.fill("big", strings.Repeat("x", 3<<20))
	c := r.open("c")
	s := c.begin()
	c.receiver(s, "big", 0)
	c.deaf = true
	c.flow(s, 0, 1, credit(1)) // lets only the first of several frames through
	r.wantDepth("big", "1/1")
	c.lose(command.EndReset)
	r.wantDepth("big", "1/0")
	o := r.open("o")
	o.receiver(o.begin(), "big", 1)
	if g := o.received()[0]; g.head.DeliveryCount != 1 || g.head.FirstAcquirer {
		t.Fatalf("%+v", g.head)
	}
}

// A delivery that the client resumes was written on an earlier connection, even if this node has not yet sent
// the resuming transfer (C8).
func TestResumedIsNeverUnwritten(t *testing.T) {
	r := newRig(t)
	r.fill("q", "1")
	c := r.resumableSession()
	c.p.receiver(c.s, "q", 1, second)
	m := c.p.want("1")[0]
	c.reconnect()
	r.log.lease = 0
	a := receiverAttach("r", "q")
	second(a)
	a.Unsettled = []amqp.Unsettled{{Tag: m.d.Tag()}}
	l, _ := c.p.attach(c.s, a)
	_ = l.SetCredit(1, false)
	r.pump()
	r.log.held = true
	_ = l.Detach(true, nil)
	r.pump()
	if got := r.log.proposed(); !strings.Contains(got, "LinkEnd") || !strings.Contains(got, "Unwritten:[]") {
		t.Fatalf("%s", got)
	}
	r.log.held = false
	r.wantDepth("q", "1/0")
}

// The log records why a connection ended, exactly once. A silent client gets the full grace period, and one
// that broke the connection or the protocol gets less (C6).
func TestCauseOfTheEnd(t *testing.T) {
	for want, end := range map[command.EndCause]func(r *rig, p *pair){
		command.EndSilent: func(r *rig, p *pair) {
			p.deaf = true
			r.log.lease = time.Hour
			r.now = r.now.Add(41 * time.Second)
			p.fe.Tick(r.now)
		},
		command.EndReset: func(r *rig, p *pair) { p.fe.Input([]byte{0, 0, 0, 4, 2, 0, 0, 0}, r.now) },
		command.EndClosed: func(_ *rig, p *pair) {
			_ = p.cl.Close(nil)
			p.move()
		},
		command.EndFailed: func(_ *rig, p *pair) {
			_ = p.cl.Close(&amqp.Error{Condition: amqp.ErrCondInternalError})
			p.move()
		},
		command.EndForced: func(r *rig, p *pair) { p.fe.Stop("test", r.now) },
	} {
		r := newRig(t)
		p := r.open("c")
		r.log.held = true
		end(r, p)
		p.fe.Lost(command.EndReset, r.now) // closing the socket must not end it a second time
		var ends []command.EndCause
		for _, body := range r.log.queue {
			var d command.Decoder
			d.Reset(body)
			for c := d.Next(); c != nil; c = d.Next() {
				if e, ok := c.(*command.ConnEnd); ok {
					ends = append(ends, e.Cause)
				}
			}
		}
		if len(ends) != 1 || ends[0] != want {
			t.Errorf("ended %v, want once %v", ends, want)
		}
	}
}

// Qpid JMS closes the connection when its node has been silent for too long, and then fails over.
func TestCloseAfterTheClientsIdleTimeOutRaisesTheDeliveryCount(t *testing.T) {
	for condition, want := range map[message.Symbol]uint32{
		amqp.ErrCondResourceLimitExceeded: 1, amqp.ErrCondInternalError: 0,
	} {
		r := newRig(t)
		p, s := r.fill("q", "1")
		p.receiver(s, "q", 1)
		p.want("1")
		_ = p.cl.Close(&amqp.Error{Condition: condition})
		r.pump()
		next := r.open("next")
		next.receiver(next.begin(), "q", 1)
		if got := next.want("1")[0].head.DeliveryCount; got != want {
			t.Errorf("after a close with %s, the delivery-count is %d, want %d", condition, got, want)
		}
	}
}

// A request's reply-to is checked as if the requester were sending to it (amqp-extensions.md).
func TestReplyToNeedsTheRequestersSendPermission(t *testing.T) {
	r := newRig(t, settings{Authorize: func(_ string, right command.Permission, address string) bool {
		return address != "secret" || right != command.PermSend
	}})
	p := r.open("c")
	l := p.sender(p.begin(), gateway.AddressOutcome)
	b := message.AppendProperties(nil, &message.Properties{ReplyTo: "secret"})
	d := p.send(l, engine.Transfer{Payload: [][]byte{
		message.AppendApplicationProperties(b, message.Map{{Key: "token", Value: true}}),
	}})
	r.pump()
	wantRejected(t, d, amqp.ErrCondUnauthorizedAccess)
	r.wantDepth("secret", "none")
}

// Every operation in a transaction restarts its idle time-out (T20).
func TestWorkKeepsATransaction(t *testing.T) {
	r := newRig(t, settings{Dev: true, TxIdle: 2 * time.Second})
	p, s := r.fill("q", "1", "2", "3")
	k := p.coordinator(s)
	p.receiver(s, "q", 3)
	in, out := p.want("1 2 3"), p.sender(s, "out")
	id := k.declare()
	for i := range 3 {
		r.wait(1500 * time.Millisecond)
		p.sendIn(id, out, "x")
		r.wait(1500 * time.Millisecond)
		in[i].d.Dispose(inTx(id, &amqp.Accepted{}), true)
		r.pump()
	}
	k.commit(id)
	r.wantDepth("out", "3/0")
	r.wantDepth("q", "0/0")
}

// The total size of a connection's transactions is limited too.
func TestMemoryOfAllTransactions(t *testing.T) {
	r := newRig(t)
	p := r.open("c")
	s := p.begin()
	k, l := p.coordinator(s), p.sender(s, "q")
	// With its section header, this is 1 byte less than half.
	half := message.AppendData(nil, make([]byte, command.MaxTxBytes/2-9))
	for range 4 {
		p.send(l, engine.Transfer{Payload: [][]byte{half}, State: inTx(k.declare(), nil)})
		r.pump()
	}
	id := k.declare()
	p.sendIn(id, l, "x")
	err := wantRejected(t, k.discharge(id, false), amqp.ErrCondTransactionRollback)
	if reason, _ := err.Info.Lookup("reason"); reason != command.ReasonTooLarge {
		t.Fatalf("reason %v", reason)
	}
}
