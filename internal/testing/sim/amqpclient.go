package sim

import (
	"time"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// amqpClient is the common part of the simulated third-party AMQP clients. Whenever it loses its connection, it
// opens a new one to the next node.
type amqpClient struct {
	dialer
	conn   *engine.Conn // nil while disconnected
	tickAt time.Time

	session *engine.Session // the session of the current connection, once it has begun
	patient bool            // it waits for the node to close a connection that never opens

	open  func() *amqp.Open              // returns the Open frame of each connection
	begin func() *amqp.Begin             // returns the Begin frame of its session
	event func(ev *engine.Event)         // handles all events except those of the connection itself
	reset func()                         // drops all state of a lost connection
	spoil func(out []byte) (sent []byte) // corrupts outgoing bytes, if it is not nil
}

// newAMQPClient starts a client. The caller must set its callbacks before the next event runs.
func (w *workload) newAMQPClient(name string) *amqpClient {
	g := &amqpClient{dialer: w.newDialer(name)}
	g.a.m = g
	g.open = func() *amqp.Open { return amqp.NewOpen(name) }
	g.begin = amqp.NewBegin
	g.reset = func() {}
	return g
}

// sole returns an Open frame that asks for only one connection for the container ID.
func (g *amqpClient) sole() *amqp.Open {
	o := amqp.NewOpen(g.a.name)
	o.DesiredCapabilities = []msgcodec.Symbol{amqp.CapSoleConnection}
	return o
}

// reconnect drops the connection's state, and schedules the next dial.
func (g *amqpClient) reconnect(pause time.Duration) {
	g.reset()
	g.conn = nil
	g.session = nil
	g.tickAt = time.Time{}
	g.redial(pause)
}

func (g *amqpClient) dialed(serial uint32, err error) {
	if serial != g.serial {
		return
	}
	if err != nil {
		g.reconnect(g.w.between(20*time.Millisecond, 500*time.Millisecond))
		return
	}
	g.conn = engine.New(engine.Config{IdleTimeout: 10 * time.Second})
	_ = g.conn.Open(*g.open())
	g.a.soon(openTimeout, openTimeout, func() {
		if g.serial == serial && g.session == nil && !g.patient {
			g.hangUp()
		}
	})
}

// hangUp resets the connection, and opens a new one.
func (g *amqpClient) hangUp() {
	g.a.hangUp(false)
	g.reconnect(0)
}

func (g *amqpClient) lost(serial uint32, _ error) {
	if serial == g.serial {
		g.reconnect(g.w.between(0, 200*time.Millisecond))
	}
}

func (g *amqpClient) input(serial uint32, b []byte) int {
	if serial != g.serial || g.conn == nil {
		return len(b)
	}
	n, err := g.conn.Input(b, g.now())
	g.work()
	if err != nil {
		g.reconnect(time.Second)
	}
	return n
}

func (g *amqpClient) output(serial uint32) []byte {
	if serial != g.serial || g.conn == nil {
		return nil
	}
	out := g.conn.TakeOutput(nil, g.now())
	if g.spoil != nil && len(out) > 0 {
		return g.spoil(out)
	}
	return out
}

func (g *amqpClient) deadline() time.Time {
	if g.conn != nil {
		return g.tickAt
	}
	return g.dialer.deadline()
}

func (g *amqpClient) tick() {
	if g.conn != nil {
		g.tickAt = g.conn.Tick(g.now())
		g.work()
	}
}

// work handles the engine's events, including those that a tick produces, such as an idle time-out.
func (g *amqpClient) work() {
	for g.conn != nil {
		ev, ok := g.conn.Next()
		if !ok {
			g.tickAt = g.conn.Tick(g.now())
			if ev, ok = g.conn.Next(); !ok {
				return
			}
		}
		g.happened(&ev)
	}
}

func (g *amqpClient) happened(ev *engine.Event) {
	switch ev.Kind {
	case engine.Opened:
		if _, err := g.conn.Begin(*g.begin()); err != nil {
			g.reconnect(time.Second)
		}
	case engine.SessionBegun:
		g.session = ev.Session
		g.event(ev)
	case engine.Closed:
		g.w.logf("%s is closed: %v", g.a.name, ev.Err)
		g.reconnect(g.w.between(0, 200*time.Millisecond))
	case engine.SessionEnded:
		g.event(ev)
		g.w.logf("%s: its session has ended: %v", g.a.name, ev.Err)
		g.hangUp()
	case engine.LinkDetached:
		g.w.logf("%s: a link is detached: %v", g.a.name, ev.Err)
		g.hangUp()
	default:
		g.event(ev)
	}
}

// soon runs f after a random delay of up to pause, unless the connection has been replaced by then.
func (g *amqpClient) soon(pause time.Duration, f func()) {
	serial := g.serial
	g.a.soon(0, pause, func() {
		if g.serial == serial && g.conn != nil {
			f()
			g.work()
		}
	})
}

// close closes the connection gracefully. If the node does not answer in time, it resets the socket.
func (g *amqpClient) close() {
	if g.conn == nil {
		return
	}
	_ = g.conn.Close(nil)
	serial := g.serial
	g.a.soon(openTimeout, openTimeout, func() {
		if g.serial == serial && g.conn != nil {
			g.hangUp()
		}
	})
}

// sender attaches a sender link to a queue.
func (g *amqpClient) sender(name, queue string, capabilities ...msgcodec.Symbol) (*engine.Link, error) {
	a := *amqp.NewAttach(name, amqp.RoleSender)
	a.Source = &amqp.Source{Address: msgcodec.Some(g.a.name), Outcomes: outcomes}
	a.Target = &amqp.Target{Address: msgcodec.Some(queue)}
	a.DesiredCapabilities = capabilities
	if len(capabilities) > 0 {
		a.ReceiverSettleMode = amqp.ReceiverSettleSecond
	}
	return g.session.Attach(a)
}

// receiver attaches a receiver link without credit.
func (g *amqpClient) receiver(name, queue string) (*engine.Link, error) {
	a := *amqp.NewAttach(name, amqp.RoleReceiver)
	a.Source = &amqp.Source{Address: msgcodec.Some(queue), Outcomes: outcomes, DefaultOutcome: &amqp.Modified{
		DeliveryFailed: true,
	}}
	a.Target = &amqp.Target{}
	return g.session.Attach(a)
}

var outcomes = []msgcodec.Symbol{amqp.OutcomeAccepted, amqp.OutcomeRejected, amqp.OutcomeReleased, amqp.OutcomeModified}
