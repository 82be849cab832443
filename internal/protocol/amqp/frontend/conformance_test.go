package frontend

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestGatewayConformance(t *testing.T) {
	t.Parallel()
	gatewaytest.Run(t, suiteDriver())
}

func TestRequestsDoNotGrowWithIdleLinks(t *testing.T) {
	gatewaytest.RunGrowth(t, suiteDriver())
}

func suiteDriver() gatewaytest.Driver {
	return gatewaytest.Driver{
		Adapter: New(Config{IdleTimeout: time.Hour}).Codec,
		Dial: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
			return (&suiteClient{name: name}).Reconnect(w)
		},
		DialWithoutResume: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
			return (&suiteClient{name: name, rollsBack: true}).Reconnect(w)
		},
		Unsupported: map[string]string{
			"wind-down/prepared transaction": "this client takes the decision's answer from a queue that is not temporary",
		},
	}
}

// suiteClient is the suite's AMQP client. Like OncemQ's own client, it has a resumable session and numbered
// transactions.
type suiteClient struct {
	// awaitsOpen makes it send nothing between its Open and the answer, like Qpid JMS.
	awaitsOpen bool
	// rollsBack makes its session give up its deliveries with its connection.
	rollsBack bool

	// These outlive a connection.
	name      string
	attempt   uint32
	sessionID []byte
	lastTx    uint64

	wire     *gatewaytest.Wire
	eng      *engine.Conn
	session  *engine.Session
	unread   []byte
	closed   bool
	serial   int
	senders  map[string]*engine.Link // by address; the coordinator's is under ""
	consumer *engine.Link
	tx       []byte // the open transaction's ID

	inbox    map[*engine.Link][]*engine.Delivery
	detached map[*engine.Link]*amqp.Error
	drained  map[*engine.Link]bool
}

func (c *suiteClient) Reconnect(w *gatewaytest.Wire) (gatewaytest.Client, error) {
	next := &suiteClient{
		name: c.name, attempt: c.attempt + 1, lastTx: c.lastTx, wire: w, eng: engine.New(engine.Config{}),
		senders: map[string]*engine.Link{}, inbox: map[*engine.Link][]*engine.Delivery{},
		detached: map[*engine.Link]*amqp.Error{}, drained: map[*engine.Link]bool{},
	}
	open, begin := amqp.NewOpen(next.name), amqp.NewBegin()
	resumableClient(1, next.attempt)(open)
	resumable(1, c.sessionID)(begin)
	if c.rollsBack {
		begin.Properties = append(begin.Properties, message.Pair{Key: amqp.PropRollback, Value: true})
	}
	err := next.eng.Open(*open)
	if err == nil && c.awaitsOpen {
		err = next.await(nil, func() bool { return next.eng.Remote() != nil })
	}
	if err == nil {
		next.session, err = next.eng.Begin(*begin)
	}
	if err == nil {
		err = next.await(nil, next.session.Active)
	}
	if err == nil {
		next.sessionID = sessionID(next.session)
	}
	return next, err
}

// Err exchanges bytes until neither side has any.
func (c *suiteClient) Err() error {
	for moved := true; moved; {
		out := c.eng.TakeOutput(nil, c.wire.Now())
		in, ok := c.wire.Exchange(out)
		c.unread = append(c.unread, in...)
		n, err := c.eng.Input(c.unread, c.wire.Now())
		if err != nil {
			return err
		}
		for ev, more := c.eng.Next(); more; ev, more = c.eng.Next() {
			switch {
			case ev.Kind == engine.Received:
				ev.Delivery.Payload = bytes.Clone(ev.Delivery.Payload)
				c.inbox[ev.Link] = append(c.inbox[ev.Link], ev.Delivery)
			case ev.Kind == engine.Drained:
				c.drained[ev.Link] = true
			case ev.Kind == engine.LinkDetached && ev.Err != nil:
				c.detached[ev.Link] = &ev.Err.AMQP
				_ = ev.Link.Detach(true, nil)
			}
		}
		c.unread, c.closed, moved = c.unread[n:], !ok, len(out)+len(in) > 0
	}
	if c.closed {
		return gatewaytest.ErrClosed
	}
	return nil
}

// await exchanges bytes, and returns nil if done is then true and the broker has not detached l.
func (c *suiteClient) await(l *engine.Link, done func() bool) error {
	switch err := c.Err(); {
	case err != nil:
		return err
	case c.detached[l] != nil:
		return suiteError(c.detached[l])
	case !done():
		return gatewaytest.ErrNoAnswer
	}
	return nil
}

func suiteError(err *amqp.Error) error {
	switch err.Condition {
	case amqp.ErrCondUnauthorizedAccess:
		return gatewaytest.ErrDenied
	case amqp.ErrCondResourceLimitExceeded, amqp.ErrCondMessageSizeExceeded:
		return gatewaytest.ErrLimit
	case amqp.ErrCondTransactionRollback, amqp.ErrCondTransactionTimeout:
		return gatewaytest.ErrRolledBack
	}
	return err
}

func (c *suiteClient) unique() string {
	c.serial++
	return fmt.Sprint(c.attempt, "-", c.serial)
}

func (c *suiteClient) attach(a *amqp.Attach) (*engine.Link, error) {
	l, err := c.session.Attach(*a)
	if err != nil {
		return nil, err
	}
	return l, c.await(l, l.Attached)
}

// transfer sends a message to an address, or with "" to the coordinator, and waits for its outcome.
func (c *suiteClient) transfer(address string, payload []byte, state amqp.DeliveryState) (err error) {
	l := c.senders[address]
	if l == nil {
		a := senderAttach(c.unique(), address)
		if address == "" {
			a = coordinatorAttach(c.unique())
			numberedTx(a)
		}
		if l, err = c.attach(a); err != nil {
			return err
		}
		c.senders[address] = l
	}
	if err := c.await(l, func() bool { return l.Credit() > 0 }); err != nil {
		return err
	}
	d, err := l.Send(engine.Transfer{Tag: []byte(c.unique()), Payload: [][]byte{payload}, State: state})
	if errors.Is(err, engine.ErrTooLarge) {
		return gatewaytest.ErrLimit
	} else if err != nil {
		return err
	}
	if err := c.await(l, func() bool { return d.Settled }); err != nil {
		return err
	}
	outcome := d.State
	if x, ok := outcome.(*amqp.TransactionalState); ok {
		outcome = x.Outcome
	}
	if no, ok := outcome.(*amqp.Rejected); ok {
		return suiteError(no.Error)
	}
	return nil
}

// state wraps an outcome in the open transaction, if there is one.
func (c *suiteClient) state(outcome amqp.DeliveryState) amqp.DeliveryState {
	if c.tx != nil {
		return inTx(c.tx, outcome)
	}
	return outcome
}

func (c *suiteClient) Send(queue, body string) error {
	return c.transfer(queue, text(body), c.state(nil))
}

func (c *suiteClient) Consume(queue string, n int) error {
	l, err := c.attach(receiverAttach(c.unique(), queue))
	if err != nil {
		return err
	}
	c.consumer = l
	_ = l.SetCredit(uint32(n), false)
	return c.Err()
}

func (c *suiteClient) drain(l *engine.Link, n int) error {
	c.drained[l] = false
	_ = l.SetCredit(uint32(n), true)
	return c.await(l, func() bool { return c.drained[l] })
}

func (c *suiteClient) Drain(n int) error { return c.drain(c.consumer, n) }

func (c *suiteClient) Browse(queue string) (texts []string, err error) {
	a := receiverAttach(c.unique(), queue)
	a.Source.DistributionMode = amqp.DistributionCopy
	l, err := c.attach(a)
	if err == nil {
		err = c.drain(l, 100)
	}
	for _, m := range c.take(l) {
		texts = append(texts, m.Text)
	}
	return texts, err
}

func (c *suiteClient) take(l *engine.Link) (messages []gatewaytest.Message) {
	for _, d := range c.inbox[l] {
		s, _ := message.ParseSections(d.Payload, message.Limits{})
		header, _ := message.DecodeHeader(s.Header)
		body, _ := textOf(&s)
		messages = append(messages, gatewaytest.Message{Text: body, Redelivered: header.DeliveryCount > 0, Handle: d})
	}
	delete(c.inbox, l)
	return messages
}

func (c *suiteClient) Received() []gatewaytest.Message {
	_ = c.Err() // messages that came before the end still count
	return c.take(c.consumer)
}

func (c *suiteClient) Settle(m gatewaytest.Message, outcome command.DeliveryOutcome) error {
	m.Handle.(*engine.Delivery).Dispose(c.state(map[command.DeliveryOutcome]amqp.DeliveryState{
		command.Accepted: &amqp.Accepted{}, command.Released: &amqp.Released{},
		command.Modified: &amqp.Modified{DeliveryFailed: true},
	}[outcome]), true)
	return c.Err()
}

func (c *suiteClient) txID() []byte {
	id := command.NewTxID(command.SessionID(c.sessionID), c.lastTx)
	return id[:]
}

func (c *suiteClient) Begin() error {
	c.lastTx++
	c.tx = c.txID()
	return c.transfer("", controlMessage(message.Map{{Key: amqp.AnnotationNumber, Value: c.lastTx}}, &amqp.Declare{}), nil)
}

func (c *suiteClient) finish(request any) error {
	c.tx = nil
	return c.transfer("", controlMessage(nil, request), nil)
}

func (c *suiteClient) Commit() error   { return c.finish(&amqp.Discharge{TxnID: c.tx}) }
func (c *suiteClient) Rollback() error { return c.finish(&amqp.Discharge{TxnID: c.tx, Fail: true}) }

func (c *suiteClient) Prepare(xid string) error {
	return c.finish(&amqp.Prepare{TxnID: c.tx, XID: []byte(xid)})
}

// ask sends a request to a reserved address, and returns the outcome in the reply.
func (c *suiteClient) ask(address string, request message.Map) (command.TxOutcome, error) {
	replies := "replies-" + c.name + "-" + c.unique()
	l, err := c.attach(receiverAttach(c.unique(), replies))
	if err != nil {
		return 0, err
	}
	_ = l.SetCredit(1, false)
	m := message.AppendApplicationProperties(message.AppendProperties(nil, &message.Properties{ReplyTo: replies}), request)
	if err := c.transfer(address, m, nil); err != nil {
		return 0, err
	}
	if len(c.inbox[l]) == 0 {
		return 0, gatewaytest.ErrNoAnswer
	}
	s, _ := message.ParseSections(c.inbox[l][0].Payload, message.Limits{})
	reply, _ := message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{})
	name, _ := reply.Lookup("outcome")
	for _, outcome := range []command.TxOutcome{command.TxCommitted, command.TxRolledBack} {
		if name == outcome.String() {
			return outcome, nil
		}
	}
	return 0, fmt.Errorf("the reply is %v", reply)
}

func (c *suiteClient) LastOutcome() (command.TxOutcome, error) {
	return c.ask(gateway.AddressOutcome, message.Map{{Key: "tx", Value: c.txID()}})
}

func (c *suiteClient) Resolve(xid string, commit bool) error {
	action := map[bool]string{true: "commit", false: "rollback"}[commit]
	_, err := c.ask(gateway.AddressPrepared, message.Map{{Key: "action", Value: action}, {Key: "xid", Value: xid}})
	return err
}

func (c *suiteClient) Close() error {
	if err := c.eng.Close(nil); err != nil {
		return err
	}
	_ = c.Err()
	if !c.closed {
		return gatewaytest.ErrNoAnswer
	}
	return nil
}
