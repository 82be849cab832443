package frontend

import (
	"cmp"
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestUsersStayWithinTheirGrants(t *testing.T) {
	t.Parallel()
	gatewaytest.RunIsolation(t, suiteDriver(), func(u *gatewaytest.User) gatewaytest.Intruder {
		id, _ := u.Subscription()
		return &intruder{suiteClient: &suiteClient{name: id}, u: u}
	})
}

// intruder has one resumable session, and the owner's container ID.
type intruder struct {
	*suiteClient
	u         *gatewaytest.User
	receivers []*engine.Link
}

func (x *intruder) Connect(w *gatewaytest.Wire) error {
	next, err := x.Reconnect(w)
	x.receivers = nil
	if err != nil {
		x.sessionID = nil // the session may have ended
		return err
	}
	x.suiteClient = next.(*suiteClient)
	return nil
}

func (x *intruder) Moves() map[string]func() error {
	u := x.u
	return map[string]func() error{
		"send":        x.send,
		"relay":       x.relay,
		"receive":     x.receive,
		"browse":      func() error { return x.read(x.source(), askForCopies) },
		"presettled":  func() error { return x.read(x.source(), presettle) },
		"subscribe":   x.subscribe,
		"unsubscribe": x.unsubscribe,
		"temporary":   func() error { _, err := x.createTemporary(); return err },
		"settle":      x.settle,
		"detach":      x.detach,
		"commit":      func() error { return x.transact(x.Commit) },
		"rollback":    func() error { return x.transact(x.Rollback) },
		"prepare":     func() error { return x.transact(func() error { return x.Prepare(u.XID().String()) }) },
		"outcome":     x.askOutcome,
		"token":       func() error { _, err := x.question(gateway.AddressOutcome, "token", true); return err },
		"decide":      func() error { return x.askBranch(gatewaytest.Pick(u, "commit", "commit", "rollback", "forget")) },
		"list":        func() error { return x.askBranch("list") },
	}
}

func askForCopies(a *amqp.Attach) { a.Source.DistributionMode = amqp.DistributionCopy }
func presettle(a *amqp.Attach)    { a.SenderSettleMode = amqp.SenderSettleSettled }

// address returns an address in one of its spellings.
func (x *intruder) address() string {
	name := x.u.Address()
	return gatewaytest.Pick(x.u, name, name, name, "queue://"+name, "topic://"+name, name+"::"+name)
}

func (x *intruder) source() string {
	id, name := x.u.Subscription()
	return gatewaytest.Pick(x.u, x.address(), x.address(), x.address(), x.u.Address()+"::"+name,
		x.u.Address()+"::"+id+"."+name)
}

func (x *intruder) send() error {
	address := x.address()
	if x.u.IntN(2) == 0 {
		delete(x.senders, address) // the send attaches a new link
	}
	return x.Send(address, x.u.Text(address))
}

func (x *intruder) relay() error {
	const anonymous = "the anonymous link"
	if x.senders[anonymous] == nil {
		l, err := x.attach(senderAttach(x.unique(), ""))
		if err != nil {
			return err
		}
		x.senders[anonymous] = l
	}
	to := x.address()
	m := message.AppendAMQPValue(message.AppendProperties(nil, &message.Properties{To: to}), x.u.Text(to))
	return x.transfer(anonymous, m, x.state(nil))
}

func (x *intruder) open(a *amqp.Attach) (*engine.Link, error) {
	l, err := x.attach(a)
	if err == nil {
		x.receivers = append(x.receivers, l)
		err = errors.Join(l.SetCredit(20, false), x.Err())
	}
	return l, err
}

func (x *intruder) read(address string, change func(*amqp.Attach)) error {
	a := receiverAttach(x.unique(), address)
	change(a)
	_, err := x.open(a)
	return errors.Join(err, x.settle())
}

func (x *intruder) receive() error { return x.read(x.source(), func(*amqp.Attach) {}) }

func (x *intruder) subscribe() error {
	return x.read(x.u.Address(), func(a *amqp.Attach) {
		_, a.Name = x.u.Subscription()
		a.Source.Durable, a.Source.ExpiryPolicy = amqp.DurabilityUnsettledState, amqp.ExpiryNever
		a.Source.Capabilities = gatewaytest.Pick(x.u, []message.Symbol{amqp.CapTopic},
			[]message.Symbol{amqp.CapTopic, amqp.CapShared, amqp.CapGlobal})
	})
}

func (x *intruder) unsubscribe() error {
	_, name := x.u.Subscription()
	l, err := x.attach(amqp.NewAttach(name, amqp.RoleReceiver))
	if err != nil {
		return err
	}
	return errors.Join(l.Detach(true, nil), x.Err())
}

func (x *intruder) createTemporary() (*engine.Link, error) {
	a := dynamicSource(nil)
	a.Name = x.unique()
	return x.open(a)
}

func (x *intruder) settle() error {
	forged := message.Map{
		{Key: message.Symbol(forward.DeathAnnotation), Value: gatewaytest.Forged},
		{Key: message.Symbol(forward.ReplayAnnotation), Value: gatewaytest.Forged},
	}
	for _, l := range x.receivers {
		for _, d := range x.inbox[l] {
			d.Dispose(x.state(gatewaytest.Pick[amqp.DeliveryState](x.u, &amqp.Accepted{}, &amqp.Accepted{}, &amqp.Rejected{},
				&amqp.Released{}, &amqp.Modified{MessageAnnotations: forged})), true)
		}
		delete(x.inbox, l)
	}
	return x.Err()
}

func (x *intruder) detach() error {
	for _, l := range x.receivers {
		_ = l.Detach(x.u.IntN(3) == 0, nil) // the broker may have detached it first
	}
	x.receivers = nil
	return x.Err()
}

func (x *intruder) transact(finish func() error) error {
	if err := x.Begin(); err != nil {
		x.tx = nil
		return err
	}
	_ = gatewaytest.Pick(x.u, x.send, x.relay, x.receive)() // a refusal is expected
	return finish()
}

// question sends a request with the given keys and values. The reply goes to a new temporary queue, or to any
// address.
func (x *intruder) question(address string, fields ...any) (message.Map, error) {
	l, err := x.createTemporary()
	if err != nil {
		return nil, err
	}
	var request message.Map
	for i := 0; i < len(fields); i += 2 {
		request = append(request, message.Pair{Key: fields[i], Value: fields[i+1]})
	}
	replyTo := gatewaytest.Pick(x.u, l.Remote().Source.Address.V, l.Remote().Source.Address.V, x.u.Address())
	m := message.AppendApplicationProperties(message.AppendProperties(nil, &message.Properties{ReplyTo: replyTo}), request)
	if err := x.transfer(address, m, nil); err != nil || len(x.inbox[l]) == 0 {
		return nil, cmp.Or(err, gatewaytest.ErrNoAnswer)
	}
	s, _ := message.ParseSections(x.inbox[l][0].Payload, message.Limits{})
	reply, _ := message.DecodeApplicationProperties(s.ApplicationProperties, message.Limits{})
	return reply, nil
}

func (x *intruder) askBranch(action string) error {
	_, err := x.question(gateway.AddressPrepared, "action", action, "xid", x.u.XID().String())
	return err
}

func (x *intruder) askOutcome() error {
	whose := gatewaytest.Pick(x.u, x, x.u.Other().(*intruder))
	if whose.sessionID == nil {
		return gatewaytest.ErrNoAnswer
	}
	reply, err := x.question(gateway.AddressOutcome, "tx", whose.txID())
	outcome, told := reply.Lookup("outcome")
	if told && whose != x && !x.u.SharesUser() && outcome != command.TxExpired.String() {
		x.u.Fail("learned the outcome of another user's transaction")
	}
	return err
}
