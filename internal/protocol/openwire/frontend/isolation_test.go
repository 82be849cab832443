package frontend_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
)

func TestUsersStayWithinTheirGrants(t *testing.T) {
	t.Parallel()
	driver := clientMode{version: openwire.MaxVersion, failover: true}.driver()
	gatewaytest.RunIsolation(t, driver, func(u *gatewaytest.User) gatewaytest.Intruder { return &intruder{u: u} })
}

// intruder has a session without transactions, a transacted one, and one for XA.
type intruder struct {
	*wiretest.Conn
	u                    *gatewaytest.User
	auto, transacted, xa *wiretest.Session
	consumer             *openwire.ConsumerInfo // the latest
}

// Connect fails over, or starts as a new client. It may use the IDs of the owner or of the other user, which every
// message ID reveals, and the other user's token.
func (x *intruder) Connect(w *gatewaytest.Wire) (err error) {
	u := x.u
	if x.Conn != nil && x.Login.FaultTolerant && u.IntN(2) == 0 {
		url := ""
		if bearer := gatewaytest.Pick(u, x, x, u.Other().(*intruder)); bearer.Conn != nil && bearer.Announced != nil {
			url = bearer.Announced[0]
		}
		x.Conn, err = failOver(x.Client, w, url)
		return err
	}
	client := wiretest.NewClient(gatewaytest.Pick(u, "client-3", "shared", fmt.Sprint(u.Int())))
	client.Login.FaultTolerant = u.IntN(4) > 0
	client.Login.ClientID = fmt.Sprint(u.Int())
	if u.IntN(2) == 0 {
		client.Login.ClientID, _ = u.Subscription()
	}
	conn, err := wiretest.Dial(client, &suiteSocket{wire: w}, "")
	if err != nil {
		return err
	}
	*x = intruder{Conn: conn, u: u, auto: conn.NewSession(), transacted: conn.NewSession(), xa: conn.NewSession()}
	x.Post(x.transacted.Begin())
	const advisories = "ActiveMQ.Advisory.TempQueue,ActiveMQ.Advisory.TempTopic"
	x.consumer = x.auto.Consumer(openwire.Destination{Kind: jms.Topic, Name: advisories}, 1000)
	return x.Do(x.consumer)
}

func (x *intruder) Moves() map[string]func() error {
	s := gatewaytest.Pick(x.u, x.auto, x.auto, x.transacted)
	decide := func(op openwire.TransactionOp) func() error {
		return func() error { return x.Do(x.Step(op, x.xid())) }
	}
	return map[string]func() error{
		"send":           func() error { return x.send(s) },
		"composite send": func() error { return x.sendComposite(s) },
		"receive":        func() error { return x.receive(s) },
		"pull":           func() error { return x.pull(s) },
		"browse":         func() error { return x.browse(s) },
		"subscribe":      func() error { return x.subscribe(s) },
		"virtual topic":  func() error { return x.readVirtual(s) },
		"temporary":      func() error { return x.createTemporary(s) },
		"settle":         func() error { return x.settle(s) },
		"close":          func() error { return x.Do(&openwire.RemoveInfo{Object: x.consumer.ID}) },
		"create":         func() error { return x.Do(&openwire.DestinationInfo{Destination: x.destination()}) },
		"delete":         func() error { return x.Do(&openwire.DestinationInfo{Destination: x.destination(), Remove: true}) },
		"commit":         func() error { return x.Do(x.transacted.Leave(openwire.TxCommitOnePhase), x.transacted.Begin()) },
		"rollback":       func() error { return x.Do(x.transacted.Leave(openwire.TxRollback), x.transacted.Begin()) },
		"recover":        func() error { return x.Do(x.Step(openwire.TxRecover, openwire.TransactionID{})) },
		"producer":       x.addProducer,
		"unsubscribe":    x.unsubscribe,
		"XA work":        x.work,
		"XA prepare":     decide(openwire.TxPrepare),
		"XA commit":      decide(openwire.TxCommitTwoPhase),
		"XA one phase":   decide(openwire.TxCommitOnePhase),
		"XA rollback":    decide(openwire.TxRollback),
		"XA forget":      decide(openwire.TxForget),
	}
}

// destination returns an address in one of its spellings, with any kind.
func (x *intruder) destination() openwire.Destination {
	u := x.u
	name := gatewaytest.Pick(u, "", "", "", "", "", "", "topic://", "jms.queue.") + u.Address()
	if u.IntN(6) == 0 {
		id, subscription := u.Subscription()
		name = gatewaytest.Pick(u, ">", "sales.>", "*.*", name+"::"+id+"."+subscription, "VirtualTopic.news", virtualQueue)
	}
	kind := gatewaytest.Pick(u, jms.Queue, jms.Queue, jms.Queue, jms.Topic, jms.Topic, jms.TemporaryQueue)
	return openwire.Destination{Kind: kind, Name: name}
}

const virtualQueue = "Consumer.a.VirtualTopic.news"

func (x *intruder) sendTo(s *wiretest.Session, to openwire.Destination) error {
	m := wiretest.Bytes(to, []byte(x.u.Text(to.Name)))
	m.ReplyTo = openwire.Destination{Kind: jms.TemporaryQueue, Name: x.u.Address()}
	return x.Do(s.Stamp(m))
}

func (x *intruder) send(s *wiretest.Session) error {
	return x.sendTo(s, gatewaytest.Pick(x.u, x.destination(), x.destination(), wiretest.Queue("service")))
}

func (x *intruder) sendComposite(s *wiretest.Session) error {
	to := x.destination()
	to.Name += "," + x.destination().Name
	return x.sendTo(s, to)
}

func (x *intruder) addProducer() error {
	id := openwire.ProducerID{Connection: x.Login.ID, Session: x.consumer.ID.Session, Value: 2}
	return x.Do(&openwire.ProducerInfo{ID: id, Destination: x.destination()}, &openwire.RemoveInfo{Object: id})
}

func (x *intruder) receive(s *wiretest.Session) error {
	x.consumer = s.Consumer(x.destination(), 100)
	return errors.Join(x.Do(x.consumer), x.settle(s))
}

func (x *intruder) pull(s *wiretest.Session) error {
	x.consumer = s.Consumer(x.destination(), 0)
	return x.Do(x.consumer, &openwire.MessagePull{Consumer: x.consumer.ID, Destination: x.destination(), Timeout: -1})
}

func (x *intruder) browse(s *wiretest.Session) error {
	x.consumer = s.Consumer(x.destination(), 100)
	x.consumer.Browser = true
	return x.Do(x.consumer)
}

func (x *intruder) subscribe(s *wiretest.Session) error {
	x.consumer = s.Consumer(openwire.Destination{Kind: jms.Topic, Name: x.destination().Name}, 100)
	x.consumer.ClientID, x.consumer.Subscription = x.u.Subscription()
	return x.Do(x.consumer)
}

func (x *intruder) unsubscribe() error {
	id, name := x.u.Subscription()
	return x.Do(&openwire.RemoveInfo{Object: x.consumer.ID},
		&openwire.RemoveSubscriptionInfo{Connection: x.Login.ID, ClientID: id, Subscription: name})
}

func (x *intruder) readVirtual(s *wiretest.Session) error {
	x.consumer = s.Consumer(wiretest.Queue(virtualQueue), 100)
	return x.Do(x.consumer)
}

func (x *intruder) createTemporary(s *wiretest.Session) error {
	kind := gatewaytest.Pick(x.u, jms.TemporaryQueue, jms.TemporaryTopic)
	d := openwire.Destination{Kind: kind, Name: x.u.TemporaryName()}
	x.consumer = s.Consumer(d, 100)
	return x.Do(&openwire.DestinationInfo{Destination: d}, x.consumer)
}

// settle acknowledges with every kind, also what a browser has got.
func (x *intruder) settle(s *wiretest.Session) error {
	for _, d := range deliveries(x.Conn) {
		kind := openwire.AckKind(x.u.IntN(int(openwire.AckExpired) + 1))
		x.Post(s.Ack(gatewaytest.Pick(x.u, openwire.AckConsumed, kind), d))
	}
	return rest(x.Conn)
}

func (x *intruder) xid() openwire.TransactionID {
	xid := x.u.XID()
	return openwire.TransactionID{XA: true, Format: xid.Format, Global: string(xid.Global), Branch: string(xid.Branch)}
}

// work enters a branch, sends or receives in it, and leaves it. Sometimes it prepares it too.
func (x *intruder) work() error {
	xid := x.xid()
	x.Post(x.xa.Enter(xid))
	_ = gatewaytest.Pick(x.u, x.send, x.send, x.receive)(x.xa) // refusals are expected
	err := x.Do(x.xa.Leave(openwire.TxEnd))
	if err == nil && x.u.IntN(3) == 0 {
		err = x.Do(x.Step(openwire.TxPrepare, xid))
	}
	return err
}
