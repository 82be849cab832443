package frontend

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

// rig is a broker in memory. Its clients write single commands, to do what a real one does only in a race.
type rig struct {
	*gatewaytest.Broker
	t        *testing.T
	protocol *Protocol
	next     protocol.Handshake // of the connection that is being accepted
	newest   *gateway.Conn
	clients  int
	noQuorum bool // makes a fence fail
}

func newRig(t *testing.T) *rig { return newRigAt(t, command.Level) }

func newRigAt(t *testing.T, level uint32) *rig {
	r := &rig{t: t}
	r.protocol = New(Config{Fence: r.fence, Cluster: protocol.Topology{Complete: true, Members: []protocol.Member{
		{ID: 1, Address: protocol.Address{Host: "one", Port: 1}, Up: true, Self: true},
		{ID: 2, Address: protocol.Address{Host: "::1", Port: 2}, Up: true},
	}}})
	adapter := func(gw *gateway.Conn) gateway.Codec {
		r.newest = gw
		return r.next.Codec(gw)
	}
	r.Broker = gatewaytest.NewBrokerAt(t, adapter, command.ProtocolOpenWire, level)
	return r
}

func (r *rig) fence(_ context.Context, token command.LedgerToken) (command.Ledger, error) {
	if r.noQuorum {
		return command.Ledger{}, context.DeadlineExceeded
	}
	session := r.State().Ledger(token).Session
	r.Operate(&command.Fence{Session: session, Step: command.FenceAsk})
	if r.State().Ledger(token).Pending {
		r.Operate(&command.Fence{Session: session, Step: command.FenceClose})
	}
	return r.State().Ledger(token), nil
}

func (r *rig) policy(pattern string, values ...command.PolicyValue) {
	r.Operate(&command.PolicyPut{Request: 1, Pattern: pattern, Values: values})
}

func (r *rig) fill(name string, texts ...string) {
	r.t.Helper()
	c := r.dial()
	for _, text := range texts {
		c.must(c.message(queue(name), text))
	}
}

// fakeLogin answers every password with err.
type fakeLogin struct {
	protocol.Login
	err error
}

func (fakeLogin) Socket() protocol.Socket                                { return protocol.Socket{Secure: true} }
func (fakeLogin) Methods() protocol.Methods                              { return protocol.Methods{Password: true} }
func (fakeLogin) Started()                                               {}
func (fakeLogin) Audit(string, error)                                    {}
func (l fakeLogin) Password(context.Context, protocol.Credentials) error { return l.err }

// peer is a client that can fail over, with session 1 and at most consumer 1.
type peer struct {
	*rig
	wire  *gatewaytest.Wire
	open  bool
	codec openwire.Codec
	info  openwire.ConnectionInfo
	last  int32 // the latest command ID
	tx    openwire.TransactionID
	// inbox has what no test has taken yet. early is what came before the greeting.
	inbox, early []openwire.Command
	brokers      string
	inactivity   int64
}

func (r *rig) newPeer() *peer {
	r.clients++
	id := fmt.Sprint("ID:client-", r.clients)
	return &peer{rig: r, codec: openwire.Codec{Version: openwire.MaxVersion}, info: openwire.ConnectionInfo{
		ID: openwire.ConnectionID(id), ClientID: id, User: gateway.Anonymous, FaultTolerant: true,
	}}
}

func (r *rig) dial() *peer {
	r.t.Helper()
	c := r.newPeer()
	c.greet("host")
	c.logIn()
	return c
}

// step passes a command to the handshake.
func (c *peer) step(p openwire.Command) protocol.Step {
	step := c.next.Step(c.t.Context(), c.codec.Append(nil, p))
	c.read(step.Output)
	return step
}

func (c *peer) greet(host string) {
	c.inbox = nil
	c.next = c.protocol.Handshake(c.t.Context(), fakeLogin{})
	c.step(&openwire.WireFormatInfo{Version: c.codec.Version, Host: host, MaxInactivity: c.inactivity})
	at := slices.IndexFunc(c.inbox, func(p openwire.Command) bool { return p.Type() == openwire.TypeWireFormatInfo })
	c.early, c.inbox = c.inbox[:at], nil
	c.wire = c.Connect(c.info.User)
}

func (c *peer) logIn() {
	c.t.Helper()
	c.must(&c.info)
	c.post(&openwire.SessionInfo{ID: openwire.SessionID{Connection: c.info.ID, Value: 1}})
}

func (c *peer) token() string { return c.brokers[strings.LastIndexByte(c.brokers, '=')+1:] }

// reconnect opens the next connection, and leaves the old one as it is.
func (c *peer) reconnect(host string) {
	c.t.Helper()
	c.info.FailoverReconnect = true
	c.greet(host)
	c.logIn()
}

// heartbeat shows that a replay is over.
func (c *peer) heartbeat() { c.post(&openwire.KeepAliveInfo{Header: openwire.Header{CommandID: -1}}) }

func (c *peer) read(b []byte) {
	for len(b) > 0 {
		frame, n, err := openwire.ParseFrame(b, len(b))
		if err != nil {
			c.t.Fatal(err)
		}
		p, err := c.codec.Decode(frame)
		if err != nil {
			c.t.Fatal(err)
		}
		if p.Head().ResponseRequired {
			c.t.Fatalf("%T asks for a response, which the Java client cannot write safely", p)
		}
		if control, ok := p.(*openwire.ConnectionControl); ok {
			c.brokers = control.ConnectedBrokers
		}
		c.inbox, b = append(c.inbox, p), b[n:]
	}
}

// post writes commands, and numbers those that are new.
func (c *peer) post(commands ...openwire.Command) {
	var b []byte
	for _, p := range commands {
		if p.Head().CommandID == 0 {
			c.last++
			p.Head().CommandID = c.last
		}
		b = c.codec.Append(b, p)
	}
	b, c.open = c.wire.Exchange(b)
	c.read(b)
}

// taken removes the commands of one type from the inbox.
func taken[T openwire.Command](c *peer) (list []T) {
	c.post()
	c.inbox = slices.DeleteFunc(c.inbox, func(p openwire.Command) bool {
		x, ok := p.(T)
		if ok {
			list = append(list, x)
		}
		return ok
	})
	return list
}

const (
	success  = "success"
	noAnswer = "no answer"
)

func answerIn(list []openwire.Command, id int32) string {
	for _, p := range slices.Backward(list) {
		if x, ok := p.(*openwire.ExceptionResponse); ok && x.CorrelationID == id {
			return x.Exception.Class + ": " + x.Exception.Text
		}
		if x, ok := p.(*openwire.Response); ok && x.CorrelationID == id {
			return success
		}
		if x, ok := p.(*openwire.IntegerResponse); ok && x.CorrelationID == id {
			return success
		}
	}
	return noAnswer
}

// answered checks that the answer to an earlier command contains want.
func (c *peer) answered(p openwire.Command, want string) {
	c.t.Helper()
	c.post()
	if got := answerIn(c.inbox, p.Head().CommandID); !strings.Contains(got, want) {
		c.t.Fatalf("%T: got %q, want %q", p, got, want)
	}
}

func (c *peer) call(p openwire.Command, want string) openwire.Command {
	c.t.Helper()
	p.Head().ResponseRequired = true
	c.post(p)
	c.answered(p, want)
	return p
}

func (c *peer) must(p openwire.Command) openwire.Command {
	c.t.Helper()
	return c.call(p, success)
}

func queue(name string) openwire.Destination {
	return openwire.Destination{Kind: jms.Queue, Name: name}
}

func topic(name string) openwire.Destination {
	return openwire.Destination{Kind: jms.Topic, Name: name}
}

func (c *peer) message(to openwire.Destination, text string) *openwire.Message {
	producer := openwire.ProducerID{Connection: c.info.ID, Session: 1, Value: 1}
	return &openwire.Message{
		Kind: openwire.BodyBytes, Producer: producer, Destination: to, Transaction: c.tx, Content: []byte(text),
		ID: openwire.MessageID{Producer: producer, Sequence: int64(c.last)},
	}
}

func (c *peer) consumerID() openwire.ConsumerID {
	return openwire.ConsumerID{Connection: c.info.ID, Session: 1, Value: 1}
}

func (c *peer) consumer(from openwire.Destination, prefetch int32) *openwire.ConsumerInfo {
	return &openwire.ConsumerInfo{ID: c.consumerID(), Destination: from, Prefetch: prefetch}
}

// expect checks the deliveries since the last call: their texts with a * for each redelivery, or "end".
func (c *peer) expect(want string) (messages []*openwire.Message) {
	c.t.Helper()
	var got []string
	for _, d := range taken[*openwire.MessageDispatch](c) {
		text := "end"
		if d.Message != nil {
			text = string(d.Message.Content) + strings.Repeat("*", int(d.RedeliveryCounter))
		}
		got, messages = append(got, text), append(messages, d.Message)
	}
	equal(c.t, strings.Join(got, " "), want)
	return messages
}

func (c *peer) ack(kind openwire.AckKind, messages ...*openwire.Message) *openwire.MessageAck {
	return &openwire.MessageAck{
		Consumer: c.consumerID(), Kind: kind, Transaction: c.tx,
		First: messages[0].ID, Last: messages[len(messages)-1].ID, Count: int32(len(messages)),
	}
}

func (c *peer) op(op openwire.TransactionOp) *openwire.TransactionInfo {
	return &openwire.TransactionInfo{Connection: c.info.ID, Transaction: c.tx, Op: op}
}

func (c *peer) begin() *openwire.TransactionInfo {
	c.tx = openwire.TransactionID{Connection: c.info.ID, Value: c.tx.Value + 1}
	return c.op(openwire.TxBegin)
}

func (c *peer) start(global string) *openwire.TransactionInfo {
	c.tx = openwire.TransactionID{XA: true, Format: 1, Global: global, Branch: "b"}
	return c.op(openwire.TxBegin)
}

func (c *peer) commit() *openwire.TransactionInfo { return c.op(openwire.TxCommitOnePhase) }

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}
