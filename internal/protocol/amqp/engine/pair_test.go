package engine

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// end is one of two connected engines. It answers the events that need an answer, and records the others.
type end struct {
	c        *Conn
	in       []byte // unconsumed bytes from the other end
	spare    []byte
	received []*Delivery
	payloads []string
	disposed []*Delivery
	drained  int
	err      error
	onEvent  func(Event) bool // returns true if it has handled the event
}

// pair is a client and a server in one goroutine.
type pair struct {
	t              testing.TB
	client, server *end
	now            time.Time
}

// newPair returns a pair that has exchanged Open frames. Both ends use cfg.
func newPair(t testing.TB, cfg Config) *pair {
	n := &pair{t: t, now: t0}
	n.client = &end{c: New(cfg)}
	cfg.Server = true
	n.server = &end{c: New(cfg)}
	_ = n.client.c.Open(amqp.Open{ContainerID: "client"})
	n.run()
	return n
}

// run exchanges bytes and answers events until both ends are idle.
func (n *pair) run() {
	for turns := 0; n.step(n.client, n.server) || n.step(n.server, n.client); turns++ {
		if turns > 100_000 {
			n.t.Fatal("the two never come to rest")
		}
	}
}

// step passes one end's output to the other. It returns false if there was none.
func (n *pair) step(from, to *end) bool {
	b := from.c.TakeOutput(from.spare, n.now)
	to.in = append(to.in, b...)
	from.spare = b
	if len(to.in) == 0 {
		return false
	}
	for {
		k, err := to.c.Input(to.in, n.now)
		if err != nil {
			to.err = err
		}
		for ev, ok := to.c.Next(); ok; ev, ok = to.c.Next() {
			if to.onEvent == nil || !to.onEvent(ev) {
				to.handle(ev)
			}
		}
		to.in = append(to.in[:0], to.in[k:]...)
		if len(to.in) == 0 || k == 0 {
			return true
		}
	}
}

// handle answers what the peer has initiated, and records deliveries.
func (e *end) handle(ev Event) {
	switch ev.Kind {
	case Opened:
		_ = e.c.Open(amqp.Open{ContainerID: "server"})
	case Closed:
		_ = e.c.Close(nil)
	case SessionBegun:
		_ = ev.Session.Begin(amqp.Begin{})
	case SessionEnded:
		_ = ev.Session.End(nil)
	case LinkAttached:
		_ = ev.Link.Accept(*ev.Attach)
	case LinkDetached:
		_ = ev.Link.Detach(ev.Closed, nil)
	case Received:
		e.received = append(e.received, ev.Delivery)
		e.payloads = append(e.payloads, string(ev.Delivery.Payload))
	case Disposed:
		e.disposed = append(e.disposed, ev.Deliveries...)
	case Drained:
		e.drained++
	}
}

// link attaches a sender from the client to the server, and returns both ends.
func (n *pair) link(mode amqp.ReceiverSettleMode) (out, in *Link) {
	n.t.Helper()
	s, err := n.client.c.Begin(amqp.Begin{})
	testkit.Must(n.t, err)
	return n.linkOn(s, "link", mode)
}

func (n *pair) linkOn(s *Session, name string, mode amqp.ReceiverSettleMode) (out, in *Link) {
	n.t.Helper()
	a := amqp.NewAttach(name, amqp.RoleSender)
	a.ReceiverSettleMode = mode
	a.Source, a.Target = &amqp.Source{}, &amqp.Target{}
	out, err := s.Attach(*a)
	testkit.Must(n.t, err)
	n.run()
	n.server.c.Sessions(func(s *Session) {
		s.Links(func(l *Link) {
			if l.Name() == name {
				in = l
			}
		})
	})
	if in == nil || !out.Attached() || !in.Attached() {
		n.t.Fatalf("not attached: %v %v", n.client.err, n.server.err)
	}
	return out, in
}
