package frontend_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/protocol/openwire/frontend"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
)

func TestRequestsDoNotGrowWithIdleLinks(t *testing.T) {
	gatewaytest.RunGrowth(t, clientMode{version: openwire.MaxVersion, failover: true}.driver())
}

func TestGatewayConformance(t *testing.T) {
	t.Parallel()
	const (
		prepared = "transactions/prepared outlives its connection"
		local    = "a local transaction cannot be prepared"
		stays    = "only a client with a failover URL reconnects"
	)
	for name, c := range map[string]struct {
		mode        clientMode
		unsupported map[string]string
	}{
		"failover": {clientMode{version: openwire.MaxVersion, failover: true}, map[string]string{prepared: local}},
		"XA":       {clientMode{version: openwire.MaxVersion, failover: true, xa: true}, map[string]string{}},
		"version 9": {clientMode{version: openwire.MinVersion}, map[string]string{
			prepared: local, "outcomes/lost answer is found": stays, "outcomes/rolled back is final": stays,
			"fencing/old connection changes nothing": stays,
		}},
	} {
		if !c.mode.xa {
			c.unsupported["wind-down/prepared transaction"] = local
		}
		if c.mode.failover {
			c.unsupported["limits/full cluster"] = "the state judges numbered sends, and the case fills only the gateway"
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			driver := c.mode.driver()
			driver.Unsupported = c.unsupported
			gatewaytest.Run(t, driver)
		})
	}
}

type clientMode struct {
	version      openwire.Version
	failover, xa bool
	inactivity   time.Duration // 0 allows any silence
}

func (m clientMode) driver() gatewaytest.Driver {
	oneNode := protocol.Topology{Complete: true, Members: []protocol.Member{{ID: 1, Self: true, Up: true}}}
	return gatewaytest.Driver{
		Adapter: frontend.New(frontend.Config{Cluster: oneNode}).Codec, Protocol: command.ProtocolOpenWire, Dial: m.dial,
		RedeliversInClient: true,
	}
}

func (m clientMode) dial(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
	client := wiretest.NewClient(name)
	client.Greeting.Version = m.version
	client.Greeting.MaxInactivity = m.inactivity.Milliseconds()
	client.Login.FaultTolerant = m.failover
	conn, err := wiretest.Dial(client, &suiteSocket{wire: w}, "")
	c := &suiteClient{Conn: conn, session: conn.NewSession(), xa: m.xa}
	return c, errors.Join(err, c.Err())
}

// suiteSocket is a Wire as a stream. Instead of blocking, Read returns ErrNoAnswer.
type suiteSocket struct {
	wire   *gatewaytest.Wire
	unread bytes.Buffer
}

func (s *suiteSocket) Write(b []byte) (int, error) {
	in, _ := s.wire.Exchange(b)
	s.unread.Write(in)
	return len(b), nil
}

func (s *suiteSocket) Read(b []byte) (int, error) {
	in, open := s.wire.Exchange(nil)
	s.unread.Write(in)
	switch {
	case s.unread.Len() > 0:
		return s.unread.Read(b)
	case open:
		return 0, gatewaytest.ErrNoAnswer
	}
	return 0, gatewaytest.ErrClosed
}

// rest exchanges frames until nothing moves.
func rest(c *wiretest.Conn) error {
	if err := c.Await(func() bool { return false }); !errors.Is(err, gatewaytest.ErrNoAnswer) {
		return err
	}
	return nil
}

// deliveries takes the messages that have arrived.
func deliveries(c *wiretest.Conn) (all []*openwire.MessageDispatch) {
	_ = rest(c) // messages that came before a close count too
	for _, p := range c.Inbox {
		if d, ok := p.(*openwire.MessageDispatch); ok && d.Message != nil {
			all = append(all, d)
		}
	}
	c.Inbox = nil
	return all
}

// beforeLogin is the Login of a handshake that ends with the greeting.
type beforeLogin struct{ protocol.Login }

func (beforeLogin) Socket() protocol.Socket { return protocol.Socket{} }
func (beforeLogin) Started()                {}

// failOver moves a client to a wire, and shows the token in url. The suite's connections have no handshake, so a
// separate one supplies what comes before the broker's greeting.
func failOver(client *wiretest.Client, w *gatewaytest.Wire, url string) (*wiretest.Conn, error) {
	fence := func(_ context.Context, token command.LedgerToken) (command.Ledger, error) { return w.Fence(token), nil }
	handshake := frontend.New(frontend.Config{Fence: fence}).Handshake(context.Background(), beforeLogin{})
	client.Connect(url)
	out := handshake.Step(context.Background(), client.Output()).Output
	socket := &suiteSocket{wire: w}
	socket.unread.Write(out[:bytes.Index(out, []byte(openwire.Magic))-openwire.FrameHeaderSize])
	conn, err := wiretest.Dial(client, socket, url)
	return conn, errors.Join(err, rest(conn))
}

// suiteClient is the suite's client.
type suiteClient struct {
	*wiretest.Conn
	session  *wiretest.Session
	consumer *openwire.ConsumerInfo // the latest
	xa       bool
	branches int32
	// consumed are the deliveries of the open transaction. ready are those that Received returns next.
	consumed, ready []*openwire.MessageDispatch
	// outcome is the answer to the latest commit.
	outcome *error
}

func suiteError(err error) error {
	e, ok := errors.AsType[*openwire.Exception](err)
	switch {
	case !ok:
		return err
	case e.Class == openwire.ClassSecurity:
		return errors.Join(gatewaytest.ErrDenied, err)
	case e.Class == openwire.ClassResourceAllocation:
		return errors.Join(gatewaytest.ErrLimit, err)
	case e.Class == openwire.ClassTransactionRolledBack || strings.Contains(e.Text, "xaErrorCode:10"):
		return errors.Join(gatewaytest.ErrRolledBack, err)
	}
	return err
}

func (c *suiteClient) Reconnect(w *gatewaytest.Wire) (_ gatewaytest.Client, err error) {
	next, client := *c, c.Client
	c.Client = wiretest.NewClient("left behind")
	client.AbandonSends() // the suite checks that the old connection does not store them
	next.Conn, err = failOver(client, w, client.Announced[0])
	return &next, err
}

func (c *suiteClient) LastOutcome() (command.TxOutcome, error) {
	if errors.Is(*c.outcome, gatewaytest.ErrRolledBack) {
		return command.TxRolledBack, nil
	}
	return command.TxCommitted, *c.outcome
}

// tell sends a command that gets no response.
func (c *suiteClient) tell(p openwire.Command) error {
	c.Post(p)
	return c.Err()
}

func (c *suiteClient) Send(queue, text string) error {
	m := c.session.Stamp(wiretest.Bytes(wiretest.Queue(queue), []byte(text)))
	if m.Transaction.IsZero() {
		return suiteError(c.Do(m))
	}
	return c.tell(m)
}

func (c *suiteClient) Consume(queue string, n int) error {
	c.consumer = c.session.Consumer(wiretest.Queue(queue), n)
	return suiteError(c.Do(c.consumer))
}

func (c *suiteClient) Drain(n int) error {
	for range n {
		c.Post(&openwire.MessagePull{Consumer: c.consumer.ID, Destination: c.consumer.Destination, Timeout: -1})
		d, err := c.Receive()
		if err != nil || d.Message == nil {
			return err
		}
		c.ready = append(c.ready, d)
	}
	return nil
}

func (c *suiteClient) Browse(queue string) (texts []string, err error) {
	browser := c.session.Consumer(wiretest.Queue(queue), 1)
	browser.Browser = true
	if err := c.Do(browser); err != nil {
		return nil, suiteError(err)
	}
	for {
		d, err := c.Receive()
		if err != nil || d.Message == nil {
			return texts, err
		}
		texts = append(texts, string(d.Message.Content))
		c.Post(c.session.Ack(openwire.AckConsumed, d))
	}
}

func (c *suiteClient) Received() (messages []gatewaytest.Message) {
	for _, d := range append(c.ready, deliveries(c.Conn)...) {
		m := d.Message
		messages = append(messages,
			gatewaytest.Message{Text: string(m.Content), Redelivered: m.RedeliveryCounter > 0, Handle: d})
	}
	c.ready = nil
	return messages
}

// Settle returns a message by replacing its consumer, which is the only way that the protocol has.
func (c *suiteClient) Settle(m gatewaytest.Message, outcome command.DeliveryOutcome) error {
	d := m.Handle.(*openwire.MessageDispatch)
	if outcome == command.Accepted {
		if !c.session.Transaction.IsZero() {
			c.consumed = append(c.consumed, d)
		}
		return c.tell(c.session.Ack(openwire.AckIndividual, d))
	}
	remove := &openwire.RemoveInfo{Object: d.Consumer, LastDelivered: openwire.LastDeliveredUnset}
	if outcome == command.Modified {
		remove.LastDelivered = d.Message.ID.BrokerSequence
	}
	c.Post(remove)
	return c.Consume(d.Destination.Name, int(c.consumer.Prefetch))
}

func (c *suiteClient) Begin() error {
	c.consumed = nil
	if !c.xa {
		return c.tell(c.session.Begin())
	}
	c.branches++
	return c.tell(c.session.Enter(openwire.TransactionID{XA: true, Format: c.branches, Global: string(c.Login.ID)}))
}

// finish ends the transaction. The answer goes to outcome, even if it comes on a later connection.
func (c *suiteClient) finish(op openwire.TransactionOp) error {
	if c.xa {
		c.Ask(c.Step(openwire.TxEnd, c.session.Transaction), func(openwire.Command, error) {})
	}
	outcome := new(gatewaytest.ErrNoAnswer)
	c.outcome = outcome
	c.Ask(c.session.Leave(op), func(_ openwire.Command, err error) { *outcome = suiteError(err) })
	if err := c.Err(); err != nil {
		return err
	}
	if op == openwire.TxRollback || errors.Is(*outcome, gatewaytest.ErrRolledBack) {
		for _, d := range c.consumed { // the client redelivers from its own memory
			d.Message.RedeliveryCounter++
			c.ready = append(c.ready, d)
		}
	}
	return *outcome
}

func (c *suiteClient) Commit() error        { return c.finish(openwire.TxCommitOnePhase) }
func (c *suiteClient) Rollback() error      { return c.finish(openwire.TxRollback) }
func (c *suiteClient) Prepare(string) error { return c.finish(openwire.TxPrepare) }

// Resolve decides the one prepared branch that recovery finds.
func (c *suiteClient) Resolve(_ string, commit bool) error {
	response, err := c.Call(c.Step(openwire.TxRecover, openwire.TransactionID{}))
	found, ok := response.(*openwire.DataArrayResponse)
	if !ok || len(found.Transactions) != 1 {
		return fmt.Errorf("recovery found %+v: %w", response, err)
	} else if commit {
		return c.Do(c.Step(openwire.TxCommitTwoPhase, found.Transactions[0]))
	}
	return c.Do(c.Step(openwire.TxRollback, found.Transactions[0]))
}

func (c *suiteClient) Err() error { return rest(c.Conn) }

func (c *suiteClient) Close() error {
	if err := c.Logout(); err != nil {
		return err
	}
	if err := c.tell(&openwire.ShutdownInfo{}); !errors.Is(err, gatewaytest.ErrClosed) {
		return errors.Join(errors.New("the broker has not closed the socket"), err)
	}
	return nil
}
