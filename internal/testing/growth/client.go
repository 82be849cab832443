package growth

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/testing/statetest"
)

// clientLocal is the key of the client's connection on its node.
const clientLocal = 1

// client is a connection that calls the gateway without a wire protocol. It is its own codec, in which the embedded
// interface is nil. The work of applying its commands is left out of measurements.
type client struct {
	gateway.Codec
	b        *broker
	endpoint *gateway.Endpoint
	conn     *gateway.Conn
	idle     *gateway.Session // has the objects of the dimensions
	session  *gateway.Session // does the operations

	pending  []func()         // what the gateway has asked of its log
	mail     []command.Effect // not yet passed to the gateway
	received *gateway.Delivery
	out      []byte
}

func (b *broker) newClient() *client {
	c := &client{b: b}
	b.client = c
	node := gateway.NewNode(gateway.Config{}, clientLog{b.Node, c})
	node.EpochBegun(b.Epoch)
	adapter := func(conn *gateway.Conn) gateway.Codec {
		c.conn = conn
		return c
	}
	c.endpoint = node.Accept(adapter, gateway.Options{
		Peer:    gateway.Peer{Local: clientLocal, Principal: user},
		Barrier: func(id uint64, ok bool) { c.endpoint.BarrierDone(id, ok, c.now()) },
		Browsed: func(s *command.BrowseSlice) { c.endpoint.BrowseDone(s, c.now()) },
	}, c.now())
	c.conn.Open(gateway.Hello{ClientID: "client", Nonce: b.nonce(), Heartbeats: true, ChainsTxs: true})
	c.settle()
	c.idle, c.session = c.conn.NewSession(sessionPort{}), c.openSession()
	return c
}

func (c *client) now() time.Time { return time.UnixMilli(c.b.Now) }

// route gives the client its effects.
func (b *broker) route(effects []command.Effect) {
	for _, e := range effects {
		if e.Local == clientLocal {
			b.client.mail = append(b.client.mail, e)
		}
	}
}

// settle gives the connection turns until it waits for nothing.
func (c *client) settle() {
	for busy := true; busy; {
		mail := c.mail
		c.mail = nil
		c.endpoint.Effects(mail, c.now())
		c.endpoint.Input(nil, c.now())
		c.endpoint.Flush(c.now())
		c.endpoint.TakeOutput(nil, c.now())
		c.endpoint.Flush(c.now())
		pending := c.pending
		c.pending = nil
		for _, do := range pending {
			do()
		}
		busy = len(pending) > 0
	}
}

// ok panics unless r is nil.
func (c *client) ok(r *gateway.Refusal) {
	if r != nil {
		c.b.check(false, *r)
	}
}

func (c *client) openSession() *gateway.Session {
	s := c.conn.NewSession(sessionPort{})
	s.Open(gateway.SessionOptions{Nonce: c.b.nonce()})
	c.settle()
	return s
}

func (c *client) begin(s *gateway.Session) *gateway.Tx {
	t, r := s.Begin(txPort{})
	c.ok(r)
	return t
}

func (c *client) consumer(s *gateway.Session, from gateway.Source) *gateway.Consumer {
	k, r := s.AddConsumer(gateway.ConsumerOptions{Name: c.b.name("link"), Source: from, Confirm: true}, consumerPort{c: c})
	c.ok(r)
	c.settle()
	return k
}

func (c *client) producer(s *gateway.Session, address string) *gateway.Producer {
	return c.producerWith(s, gateway.ProducerOptions{Address: address})
}

func (c *client) producerWith(s *gateway.Session, o gateway.ProducerOptions) *gateway.Producer {
	o.Name = c.b.name("link")
	p, r := s.AddProducer(o, producerPort{})
	c.ok(r)
	c.settle()
	return p
}

func (*client) Opened()                           {}
func (*client) Input([]byte, time.Time) int       { return 0 }
func (*client) Memory() gateway.CodecMemory       { return gateway.CodecMemory{} }
func (*client) Shed()                             {}
func (*client) Held() bool                        { return false }
func (*client) Pending() int                      { return 0 }
func (*client) Deferrable() bool                  { return false }
func (*client) OutputFull() bool                  { return false }
func (*client) Closed(r *gateway.Refusal, _ bool) { panic(r.Description) }

// TakeOutput returns a placeholder for the latest deliveries, which count as unwritten until there is output.
func (c *client) TakeOutput([]byte, time.Time) (out []byte) {
	out, c.out = c.out, nil
	return out
}

// clientLog implements gateway.Log.
type clientLog struct {
	*statetest.Node
	c *client
}

func (l clientLog) Propose(body []byte) bool {
	b := l.c.b
	apply := func() {
		var commands command.Decoder
		commands.Reset(body)
		for c := commands.Next(); c != nil && b.measuring; c = commands.Next() {
			b.proposed[c.Header().Kind] = true
		}
		b.route(b.ApplyEncoded(body))
	}
	l.c.pending = append(l.c.pending, func() { b.exclude(apply) })
	return true
}

func (l clientLog) Browse(q command.Browse, done func(*command.BrowseSlice)) error {
	l.c.pending = append(l.c.pending, func() { l.AnswerBrowsers() })
	return l.Node.Browse(q, done)
}

func (l clientLog) Barrier(done func(bool)) { l.c.pending = append(l.c.pending, func() { done(true) }) }
func (l clientLog) LeaseUntil() time.Time   { return l.c.now().Add(time.Second) }
func (clientLog) Backlog() int              { return 0 }
func (clientLog) LargeBacklog() int         { return 0 }
func (clientLog) Lag() time.Duration        { return 0 }
func (clientLog) Room() command.Capacity    { return command.CapacityOK }

// A replica answers the next four from tables that it builds between entries. No address of the client's is full.

func (clientLog) Holds(inc command.Incarnation) bool       { return inc == 0 }
func (clientLog) HoldsAt(string) bool                      { return false }
func (clientLog) HoldsTooMuch(command.ConnID, uint32) bool { return false }
func (clientLog) RoomAt(string) command.Capacity           { return command.CapacityOK }
