package frontend

import (
	"cmp"
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestUsersStayWithinTheirGrants(t *testing.T) {
	t.Parallel()
	gatewaytest.RunIsolation(t, gatewaytest.Driver{
		Adapter: patient.Codec,
		Dial:    func(w *gatewaytest.Wire, _ string) (gatewaytest.Client, error) { return (&driver{}).Reconnect(w) },
	}, func(u *gatewaytest.User) gatewaytest.Intruder { return &intruder{u: u} })
}

// intruder has one session.
type intruder struct {
	*client
	u *gatewaytest.User
	// These are the latest IDs. tx is 0 outside a transaction, and last is the local one before.
	producer, consumer, tx, last int64
}

func (x *intruder) Connect(w *gatewaytest.Wire) error {
	c, err := dialSession(w, x.client)
	if err != nil {
		return err
	}
	x.client, x.tx = c, 0
	x.tell(newPacket(openmq.Start))
	return nil
}

func (x *intruder) Moves() map[string]func() error {
	u := x.u
	id, name := u.Subscription()
	return map[string]func() error{
		"send":         x.send,
		"send again":   func() error { return x.sendOver(gatewaytest.Pick(u, x.producer, 0), u.Address()) },
		"receive":      x.receive,
		"subscribe":    x.subscribe,
		"settle":       x.settle,
		"browse":       x.browse,
		"verify":       x.verify,
		"temporary":    x.createTemporary,
		"transaction":  x.transact,
		"close":        func() error { return x.do(newPacket(openmq.DeleteConsumer, "ConsumerID", x.consumer)) },
		"unsubscribe":  func() error { return x.do(newPacket(openmq.DeleteConsumer, "DurableName", name)) },
		"client ID":    func() error { return x.do(newPacket(openmq.SetClientID, "ClientID", id)) },
		"create":       func() error { return x.do(x.link(openmq.CreateDestination, u.Address(), x.kind())) },
		"destroy":      func() error { return x.do(x.link(openmq.DestroyDestination, u.TemporaryName(), x.kind())) },
		"outcome":      func() error { return x.do(step(openmq.VerifyTransaction, x.anyTransaction())) },
		"recover":      func() error { return x.do(newPacket(openmq.RecoverTransaction, "XAFlags", openmq.XAStartScan)) },
		"XA start":     func() error { return x.work(0) },
		"XA join":      func() error { return x.work(gatewaytest.Pick[int](u, openmq.XAJoin, openmq.XAResume)) },
		"XA prepare":   func() error { return x.decide(openmq.PrepareTransaction, "XAOnePhase", u.IntN(3) == 0) },
		"XA commit":    func() error { return x.decide(openmq.CommitTransaction) },
		"XA one phase": func() error { return x.decide(openmq.CommitTransaction, "XAFlags", openmq.XAOnePhase) },
		"XA rollback":  func() error { return x.decide(openmq.RollbackTransaction) },
		"XA outcome":   func() error { return x.decide(openmq.VerifyTransaction) },
	}
}

func (x *intruder) do(p *openmq.Packet) error {
	_, err := x.call(p)
	return err
}

func (x *intruder) kind() int {
	return gatewaytest.Pick(x.u, queue, queue, queue, topic, temporaryQueue)
}

func (x *intruder) anyTransaction() int64 {
	return gatewaytest.Pick(x.u, x.last, x.u.Other().(*intruder).last)
}

func (x *intruder) send() error {
	name := x.u.Address()
	reply, err := x.call(x.link(openmq.AddProducer, name, x.kind()))
	if err != nil {
		return err
	}
	x.producer = long(reply, "ProducerID")
	return x.sendOver(x.producer, name)
}

// sendOver sends a message that may name another destination than its producer has.
func (x *intruder) sendOver(producer int64, name string) error {
	return x.do(textPacket(name, x.u.Text(name), producer, x.tx))
}

func (x *intruder) addConsumer(name string, kind int, more ...any) error {
	reply, err := x.call(x.link(openmq.AddConsumer, name, kind, more...))
	x.consumer = cmp.Or(long(reply, "ConsumerID"), x.consumer)
	return errors.Join(err, x.settle())
}

func (x *intruder) receive() error {
	options := gatewaytest.Pick(x.u, nil, nil, []any{"AckMode", noAcknowledge}, []any{"OldConsumerID", x.consumer})
	return x.addConsumer(x.u.Address(), x.kind(), options...)
}

func (x *intruder) subscribe() error {
	_, name := x.u.Subscription()
	pattern := gatewaytest.Pick(x.u, x.u.Address(), x.u.Address(), "sales.>", "*.*", "**")
	return x.addConsumer(pattern, topic, "DurableName", name, "JMSShare", x.u.IntN(2) == 0)
}

func (x *intruder) settle() (err error) {
	for _, m := range x.received() {
		p := newPacket(openmq.Acknowledge, "AckType", gatewaytest.Pick(x.u, 0, 0, ackUndeliverable, ackDead))
		if x.u.IntN(5) == 0 {
			p = newPacket(openmq.Redeliver, "SetRedelivered", true)
		}
		err = cmp.Or(err, x.do(naming(p, x.tx, m)))
	}
	return err
}

func (x *intruder) browse() error {
	list, err := x.call(x.link(openmq.Browse, x.u.Address(), x.kind()))
	if err != nil {
		return err
	}
	fetch := newPacket(openmq.Deliver, "ConsumerID", long(list, "ConsumerID"))
	fetch.Body = list.Body
	return x.do(fetch)
}

func (x *intruder) verify() error {
	name := x.u.Address()
	err := x.do(x.link(openmq.VerifyDestination, name, queue))
	if err == nil && !command.IsTemporary(name) {
		x.u.Needs(command.PermBrowse, name, "created a browser")
	}
	return err
}

func (x *intruder) createTemporary() error {
	name := gatewaytest.Pick(x.u, x.u.TemporaryName(), x.u.TemporaryName(), openmq.TemporaryQueuePrefix+"10.0.0.1/1")
	if err := x.do(x.link(openmq.CreateDestination, name, temporaryQueue)); err != nil {
		return err
	}
	return x.addConsumer(name, temporaryQueue)
}

// act sends or receives, and ignores refusals.
func (x *intruder) act() { _ = gatewaytest.Pick(x.u, x.send, x.send, x.receive)() }

func (x *intruder) transact() error {
	reply, err := x.call(newPacket(openmq.StartTransaction, "SessionID", x.session))
	if err != nil {
		return err
	}
	x.tx = long(reply, "TransactionID")
	x.act()
	x.last, x.tx = x.tx, 0
	end := gatewaytest.Pick(x.u, openmq.CommitTransaction, openmq.CommitTransaction, openmq.RollbackTransaction)
	return x.do(step(end, x.last))
}

// work enters a branch, sends or receives in it, and leaves it. Sometimes it prepares it too.
func (x *intruder) work(flags int) error {
	start := newPacket(openmq.StartTransaction, "XAFlags", flags)
	start.Body = openmq.Xid(x.u.XID()).Append(nil)
	reply, err := x.call(start)
	if err != nil {
		return err
	}
	x.tx = long(reply, "TransactionID")
	x.act()
	tx := x.tx
	x.tx = 0
	if err = x.do(step(openmq.EndTransaction, tx)); err == nil && x.u.IntN(3) == 0 {
		_ = x.do(step(openmq.PrepareTransaction, tx))
	}
	return err
}

func (x *intruder) decide(t openmq.Type, parameters ...any) error {
	p := newPacket(t, parameters...)
	p.Body = openmq.Xid(x.u.XID()).Append(nil)
	return x.do(p)
}
