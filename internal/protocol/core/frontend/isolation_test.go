package frontend

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestUsersStayWithinTheirGrants(t *testing.T) {
	t.Parallel()
	gatewaytest.RunIsolation(t, gatewaytest.Driver{
		Adapter: newProtocol(threeNodes()).Codec,
		Dial: func(w *gatewaytest.Wire, name string) (gatewaytest.Client, error) {
			return openSuite(newClient(w, core.Newest), name, false)
		},
	}, func(u *gatewaytest.User) gatewaytest.Intruder {
		return &intruder{u: u, version: gatewaytest.Pick(u, core.Newest, core.Newest, core.VersionHornetQ)}
	})
}

// intruder has one session of each mode. The last is the XA one.
type intruder struct {
	u        *gatewaytest.User
	version  core.Version
	sessions []*channel
	// temporary is the name of its latest temporary queue, if any.
	temporary string
}

func (x *intruder) Connect(w *gatewaytest.Wire) error {
	c, previous := newClient(w, x.version), x.sessions
	x.sessions = nil
	preAck := core.CreateSession{AutoCommitSends: true, AutoCommitAcks: true, PreAck: true}
	for i, request := range []core.CreateSession{autoAck, preAck, clientAck, transacted, {XA: true}} {
		if i < len(previous) {
			request = previous[i].request
		}
		s, err := c.open(request)
		if err != nil {
			return err
		}
		x.sessions = append(x.sessions, s)
	}
	return nil
}

func (x *intruder) Moves() map[string]func() error {
	u, s, xa := x.u, gatewaytest.Pick(x.u, x.sessions...), x.sessions[len(x.sessions)-1]
	return map[string]func() error{
		"send":         func() error { return x.send(s) },
		"send large":   func() error { return x.sendLarge(s) },
		"receive":      func() error { return x.receive(s) },
		"browse":       func() error { return s.attach(x.queue(), -1, true) },
		"settle":       func() error { return x.settle(s) },
		"commit":       s.commit,
		"rollback":     func() error { return s.rollback(u.IntN(2) == 0) },
		"close":        func() error { return s.call(&core.CloseConsumer{Consumer: s.consumer}) },
		"query":        func() error { return x.query(s) },
		"create queue": func() error { name := x.address(); return s.call(createQueue(name, name, x.routing())) },
		"temporary":    func() error { return x.createTemporary(s) },
		"subscribe":    func() error { return x.subscribe(s) },
		"delete":       func() error { return s.call(&core.DeleteQueue{Queue: x.queue()}) },
		"visit":        func() error { return x.visit(s) },
		"client ID":    func() error { id, _ := u.Subscription(); return claim(s, id) },
		"recover":      func() error { _, err := ask[*core.XARecovered](xa, &core.XARecover{}); return err },
		"XA start":     func() error { return x.work(xa, core.TypeXAStart) },
		"XA join":      func() error { return x.work(xa, core.TypeXAJoin) },
		"XA resume":    func() error { return x.work(xa, gatewaytest.Pick(u, core.TypeXAResume, core.TypeXAFailed)) },
		"XA prepare":   func() error { return xaCall(xa, core.TypeXAPrepare, core.Xid(u.XID()), false) },
		"XA commit":    func() error { return xaCall(xa, core.TypeXACommit, core.Xid(u.XID()), false) },
		"XA one phase": func() error { return xaCall(xa, core.TypeXACommit, core.Xid(u.XID()), true) },
		"XA rollback":  func() error { return xaCall(xa, core.TypeXARollback, core.Xid(u.XID()), false) },
		"XA forget":    func() error { return xaCall(xa, core.TypeXAForget, core.Xid(u.XID()), false) },
		"create address": func() error {
			return s.call(&core.CreateAddress{Address: x.address(), Routing: []core.Routing{x.routing()}, WantsReply: true})
		},
	}
}

func (x *intruder) routing() core.Routing { return gatewaytest.Pick(x.u, core.Anycast, core.Multicast) }

// address returns an address in one of its spellings.
func (x *intruder) address() string {
	prefix := gatewaytest.Pick(x.u, "", "", "", "", "jms.queue.", "jms.topic.", "jms.tempqueue.", "topic://")
	return prefix + x.u.Address()
}

func (x *intruder) subscription() string {
	id, name := x.u.Subscription()
	return id + "." + name
}

// queue returns the name of a queue or subscription.
func (x *intruder) queue() string {
	switch x.u.IntN(8) {
	case 0:
		return x.subscription()
	case 1:
		return x.address() + "::" + x.subscription()
	case 2:
		return x.temporary
	}
	return x.address()
}

func (x *intruder) message() core.Message {
	address := gatewaytest.Pick(x.u, x.address(), x.address(), "service")
	m := textMessage(address, x.u.Text(address))
	m.Properties = m.Properties.Add("JMSReplyTo", "temp-queue://"+x.u.Address())
	return m
}

func (x *intruder) send(s *channel) error {
	options := core.SendOptions{WantsReply: true, Correlation: s.nextCorrelation()}
	return s.call(&core.Send{Message: x.message(), SendOptions: options})
}

func (x *intruder) sendLarge(s *channel) error {
	m, options := x.message(), core.SendOptions{WantsReply: true, Correlation: s.nextCorrelation()}
	s.post(&core.SendLarge{Header: m.Header})
	return s.call(&core.SendChunk{Chunk: m.Body, SendOptions: options})
}

func (x *intruder) receive(s *channel) error {
	return errors.Join(s.attach(x.queue(), -1, false), x.settle(s))
}

func (x *intruder) settle(s *channel) error {
	for _, m := range s.received() {
		s.post(gatewaytest.Pick[core.Packet](x.u, ack(m), ack(m), &core.Expired{Consumer: m.consumer, Message: m.id}))
	}
	return s.tell()
}

func (x *intruder) query(s *channel) error {
	name := gatewaytest.Pick(x.u, x.u.Address(), x.u.Address(), x.subscription())
	info, err := ask[*core.QueueInfo](s, &core.QueueQuery{Queue: name})
	if err != nil {
		return err
	}
	const counts = command.PermView | command.PermConsume | command.PermBrowse
	address := parseDestination(info.Address).stored
	switch temporary := info.Temporary || command.IsTemporary(address); {
	case !temporary && info.Messages > 0:
		x.u.Needs(counts, address, "seen a depth")
	case info.Messages > 0 && info.Routing == core.Anycast && s.attach(name, 0, true) != nil && !s.c.closed:
		x.u.Needs(counts, command.TemporaryQueuePrefix, "seen the depth of another's temporary queue")
	case !temporary && info.Exists && info.Routing == core.Anycast && !x.version.HornetQ():
		x.u.Needs(command.AllPerms, address, "found a queue")
	}
	_, err = ask[*core.AddressInfo](s, &core.AddressQuery{Address: name})
	return err
}

func (x *intruder) createTemporary(s *channel) error {
	name := x.u.TemporaryName()
	p := createQueue(name, name, core.Anycast)
	p.Durable, p.Temporary, p.Filter = false, true, gatewaytest.Pick(x.u, "", "", "_AMQX=-1")
	if err := s.call(p); err != nil {
		return err
	}
	x.temporary = name
	return s.attach(name, -1, false)
}

func (x *intruder) subscribe(s *channel) error {
	p := createQueue(x.address(), x.subscription(), core.Multicast)
	p.Shared, p.Temporary = x.u.IntN(3) == 0, x.u.IntN(3) == 0
	if err := s.call(p); err != nil {
		return err
	}
	return s.attach(p.Queue, -1, false)
}

// visit does what JMS clients do for a consumer of address::queue, which ends with a request to delete the queue.
func (x *intruder) visit(s *channel) error {
	topic, queue := gatewaytest.Pick(x.u, "sales", "hr.news"), fmt.Sprint("visited-", x.u.Int())
	if err := s.call(createQueue(topic, queue, core.Multicast)); err != nil {
		return err
	}
	_, err := ask[*core.AddressInfo](s, &core.AddressQuery{Address: topic + "::" + queue})
	if err = errors.Join(err, s.attach(queue, 0, false), s.call(&core.CloseConsumer{Consumer: s.consumer})); err != nil {
		return err
	}
	if err = s.call(&core.DeleteQueue{Queue: queue}); err == nil {
		x.u.Needs(command.PermDelete, topic, "deleted a subscription by closing a consumer")
	}
	return err
}

// work enters a branch, sends or receives in it, and leaves it. Sometimes it prepares it too.
func (x *intruder) work(s *channel, enter core.Type) error {
	xid := core.Xid(x.u.XID())
	if enter == core.TypeXAFailed {
		s.post(&core.XACall{Op: enter, Xid: xid})
	} else if err := xaCall(s, enter, xid, false); err != nil {
		return err
	}
	_ = gatewaytest.Pick(x.u, x.send, x.send, x.receive)(s) // refusals are expected
	if x.u.IntN(8) == 0 {
		return xaCall(s, core.TypeXASuspend, xid, false)
	}
	err := xaCall(s, core.TypeXAEnd, xid, false)
	if err == nil && x.u.IntN(3) == 0 {
		_ = xaCall(s, core.TypeXAPrepare, xid, false)
	}
	return err
}

func xaCall(s *channel, op core.Type, xid core.Xid, onePhase bool) error {
	p, err := ask[*core.XAReply](s, &core.XACall{Op: op, Xid: xid, OnePhase: onePhase})
	if err == nil && p.Error {
		err = fmt.Errorf("XA error %d: %s", p.Code, p.Text)
	}
	return err
}
