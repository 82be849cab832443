package frontend

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// patient is an adapter with a very long idle time-out, because test clients send nothing while time passes.
var patient = New(Config{IdleTimeout: 100 * time.Hour})

// client speaks the protocol's packets over a wire of the conformance suite.
type client struct {
	wire   *gatewaytest.Wire
	hello  *openmq.Packet // the reply
	number int64          // of the latest request
	closed bool
	// session is the ID of its JMS session, if dialSession has opened it.
	session int64

	replies map[int64]*openmq.Packet
	inbox   []*openmq.Packet // messages
	notices []*openmq.Packet // everything else that is not a reply
	credit  map[int64]int32  // by producer
}

// statusError is a reply that is not a success.
type statusError struct {
	status int32
	reason string
}

func (e statusError) Error() string { return fmt.Sprint(e.status, " ", e.reason) }

// newPacket builds a packet from the names of its parameters, without JMQ, and their values.
func newPacket(t openmq.Type, parameters ...any) *openmq.Packet {
	p := &openmq.Packet{Type: t}
	for i := 0; i < len(parameters); i += 2 {
		switch name := "JMQ" + parameters[i].(string); v := parameters[i+1].(type) {
		case int:
			p.Properties.AddInt(name, int32(v))
		case int64:
			p.Properties.AddLong(name, v)
		case bool:
			p.Properties.AddBool(name, v)
		case string:
			p.Properties.AddString(name, v)
		}
	}
	return p
}

func long(p *openmq.Packet, name string) int64 {
	v, _ := p.Properties.Long("JMQ" + name)
	return v
}

// dial says HELLO, as the successor of an earlier connection if there is one.
func dial(w *gatewaytest.Wire, previous *client) (c *client, err error) {
	c = &client{wire: w, replies: map[int64]*openmq.Packet{}, credit: map[int64]int32{}}
	hello := newPacket(openmq.Hello, "ProtocolLevel", 500, "Version", "5.1")
	if previous != nil {
		hello.Properties.AddLong("JMQConnectionID", long(previous.hello, "ConnectionID")).
			AddLong("JMQStoreSession", long(previous.hello, "StoreSession"))
		cluster, _ := previous.hello.Properties.String("JMQClusterID")
		hello.Properties.AddString("JMQClusterID", cluster)
	}
	c.hello, err = c.call(hello)
	return c, err
}

// dialSession is dial, followed by the creation of a session. The connection is not started.
func dialSession(w *gatewaytest.Wire, previous *client) (*client, error) {
	c, err := dial(w, previous)
	if err != nil {
		return nil, err
	}
	reply, err := c.call(newPacket(openmq.CreateSession))
	c.session = long(reply, "SessionID")
	return c, err
}

// link builds a request for a destination in the client's session.
func (c *client) link(t openmq.Type, name string, kind int, more ...any) *openmq.Packet {
	return newPacket(t, slices.Concat([]any{"Destination", name, "DestType", kind, "SessionID", c.session}, more)...)
}

// exchange writes bytes, and sorts the packets that come back.
func (c *client) exchange(out []byte) {
	in, open := c.wire.Exchange(out)
	for c.closed = !open; len(in) > 0; {
		p := new(openmq.Packet)
		size, err := openmq.PacketSize(in, len(in))
		if err = errors.Join(err, p.Parse(in[:size])); err != nil {
			panic(err)
		}
		switch in = in[size:]; {
		case p.Type.IsMessage():
			c.inbox = append(c.inbox, p)
		case p.Properties.Has("JMQStatus"):
			c.replies[p.Request] = p
		default:
			c.notices = append(c.notices, p)
		}
		if size, ok := p.Properties.Int("JMQSize"); ok {
			c.credit[long(p, "ProducerID")] = size
		}
	}
}

// tell sends a packet that wants no reply.
func (c *client) tell(p *openmq.Packet) { c.exchange(p.Append(nil)) }

// ask encodes a packet that wants a reply.
func (c *client) ask(p *openmq.Packet) []byte {
	c.number++
	p.Request, p.Flags = c.number, p.Flags|openmq.FlagReplyWanted
	return p.Append(nil)
}

func (c *client) call(p *openmq.Packet) (*openmq.Packet, error) {
	c.exchange(c.ask(p))
	return c.replyTo(p.Request)
}

func (c *client) replyTo(number int64) (*openmq.Packet, error) {
	reply := c.replies[number]
	if reply == nil {
		return new(openmq.Packet), gatewaytest.ErrNoAnswer
	}
	if status, _ := reply.Properties.Int("JMQStatus"); status != openmq.StatusOK {
		reason, _ := reply.Properties.String("JMQReason")
		return reply, statusError{status, reason}
	}
	return reply, nil
}

// textPacket builds a persistent message for a queue.
func textPacket(queue, text string, producer, tx int64) *openmq.Packet {
	m := jms.Message{Type: jms.BodyText, Durable: true, Body: []byte(text)}
	m.To = jms.Destination{Name: []byte(queue), Kind: jms.Queue}
	return messagePacket(&m, producer, tx)
}

// messagePacket builds a message whose system ID depends only on its body, as if it were sent again.
func messagePacket(m *jms.Message, producer, tx int64) *openmq.Packet {
	address := [16]byte{0: 0x20}
	copy(address[1:], m.Body)
	e := openmq.Envelope{ID: openmq.NewSystemID(1, address, 2, 3), Producer: producer, Transaction: tx}
	b, err := openmq.AppendMessage(nil, m, &e)
	p := new(openmq.Packet)
	if err = errors.Join(err, p.Parse(b)); err != nil {
		panic(err)
	}
	return p
}

// naming puts messages into the body of an ACKNOWLEDGE or REDELIVER.
func naming(p *openmq.Packet, tx int64, messages ...*openmq.Packet) *openmq.Packet {
	p.Items.Transaction = tx
	for _, m := range messages {
		p.Body = openmq.AppendAck(p.Body, openmq.Ack{Consumer: m.Request, ID: m.ID})
	}
	return p
}

func (c *client) received() (messages []*openmq.Packet) {
	c.exchange(nil)
	messages, c.inbox = c.inbox, nil
	return messages
}

// peer is a client with one started session, for tests that stop at the first surprise.
type peer struct {
	*client
	t      *testing.T
	broker *gatewaytest.Broker
}

func newBroker(t *testing.T) *gatewaytest.Broker { return gatewaytest.NewBroker(t, patient.Codec) }

func connect(t *testing.T, b *gatewaytest.Broker) *peer {
	t.Helper()
	p := (&peer{t: t, broker: b}).reconnect()
	p.tell(newPacket(openmq.Start))
	return p
}

// reconnect opens the client's next connection, which is not started yet.
func (p *peer) reconnect() *peer {
	p.t.Helper()
	c, err := dialSession(p.broker.Connect(gateway.Anonymous), p.client)
	if err != nil {
		p.t.Fatal(err)
	}
	return &peer{client: c, t: p.t, broker: p.broker}
}

func (p *peer) must(request *openmq.Packet) *openmq.Packet {
	p.t.Helper()
	reply, err := p.call(request)
	if err != nil {
		p.t.Fatalf("%v: %v", request.Type, err)
	}
	return reply
}

// refused checks that a request fails with a status, and a reason that contains some text.
func (p *peer) refused(request *openmq.Packet, status int32, text string) *openmq.Packet {
	p.t.Helper()
	reply, err := p.call(request)
	if got := (statusError{}); !errors.As(err, &got) || got.status != status || !strings.Contains(got.reason, text) {
		p.t.Fatalf("%v: got %v, want %d with %q", request.Type, err, status, text)
	}
	return reply
}

const queue, topic, temporaryQueue = 1, typeTopic, 1 + typeTemporary

func (p *peer) producer(name string, kind int) int64 {
	p.t.Helper()
	return long(p.must(p.link(openmq.AddProducer, name, kind)), "ProducerID")
}

func (p *peer) consumer(name string, kind int, more ...any) int64 {
	p.t.Helper()
	return long(p.must(p.link(openmq.AddConsumer, name, kind, more...)), "ConsumerID")
}

func (p *peer) fill(name string, kind int, texts ...string) {
	p.t.Helper()
	id := p.producer(name, kind)
	for _, text := range texts {
		p.must(textPacket(name, text, id, 0))
	}
	p.must(newPacket(openmq.DeleteProducer, "ProducerID", id))
}

func (p *peer) begin() int64 {
	p.t.Helper()
	return long(p.must(newPacket(openmq.StartTransaction, "SessionID", p.session)), "TransactionID")
}

func step(t openmq.Type, tx int64) *openmq.Packet { return newPacket(t, "TransactionID", tx) }

func (p *peer) commit(tx int64) {
	p.t.Helper()
	p.must(step(openmq.EndTransaction, tx))
	p.must(step(openmq.PrepareTransaction, tx))
	p.must(step(openmq.CommitTransaction, tx))
}

func (p *peer) acknowledge(tx int64, messages ...*openmq.Packet) {
	p.t.Helper()
	p.must(naming(newPacket(openmq.Acknowledge), tx, messages...))
}

// closeConsumer names the last message that the application has got, which may be nil.
func (p *peer) closeConsumer(id int64, last *openmq.Packet) {
	p.t.Helper()
	request := newPacket(openmq.DeleteConsumer, "ConsumerID", id)
	if last != nil {
		request.Body = last.ID[:]
	}
	p.must(request)
}

// expect checks the texts that have arrived, with a * after each redelivered one.
func (p *peer) expect(want string) []*openmq.Packet {
	p.t.Helper()
	messages := p.received()
	var got []string
	for _, m := range messages {
		got = append(got, string(m.Body))
		if m.Flags&openmq.FlagRedelivered != 0 {
			got[len(got)-1] += "*"
		}
	}
	if strings.Join(got, " ") != want {
		p.t.Fatalf("received %q, want %q", got, want)
	}
	return messages
}

// stateIn returns the state in the reply to VERIFY, or 0.
func stateIn(reply *openmq.Packet) int64 {
	table, _ := openmq.ParseHashtable(reply.Body)
	state, _ := table.Get("State")
	return state.Bits
}
