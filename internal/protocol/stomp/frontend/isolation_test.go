package frontend

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestUsersStayWithinTheirGrants(t *testing.T) {
	t.Parallel()
	gatewaytest.RunIsolation(t, suite, func(u *gatewaytest.User) gatewaytest.Intruder { return &intruder{u: u} })
}

type intruder struct {
	*client
	u *gatewaytest.User
	// tx is empty outside a transaction, and last is the one before. subscription is the id of the latest one.
	tx, last, subscription string
}

func (x *intruder) Connect(w *gatewaytest.Wire) error {
	clientID, _ := x.u.Subscription()
	c, err := dial(w, "client-id:"+clientID)
	x.client, x.tx = c, ""
	return err
}

func (x *intruder) Moves() map[string]func() error {
	return map[string]func() error{
		"send":        x.send,
		"receive":     func() error { return x.subscribe(x.destination(x.u.Address())) },
		"subscribe":   func() error { return x.subscribe("/topic/"+x.u.Address(), x.named()) },
		"by name":     func() error { return x.subscribe(x.destination(x.u.Address()) + "::" + x.name()) },
		"temporary":   func() error { return x.subscribe("/temp-queue/" + x.u.TemporaryName()) },
		"unsubscribe": func() error { return x.do("UNSUBSCRIBE", "id:"+x.subscription, x.named(), "durable:true") },
		"browse":      func() error { return x.subscribe(x.u.Address(), "browser:true") },
		"settle":      x.settle,
		"transaction": x.transact,
		"outcome":     x.ask,
	}
}

func (x *intruder) destination(address string) string {
	return gatewaytest.Pick(x.u, "", "", "/queue/", "/topic/", "/amq/queue/", "/exchange/amq.topic/") + address
}

func (x *intruder) name() string {
	_, name := x.u.Subscription()
	return name
}

func (x *intruder) named() string {
	return gatewaytest.Pick(x.u, "durable-subscription-name:", "x-queue-name:") + x.name()
}

func (x *intruder) send() error {
	to := x.u.Address()
	replyTo := gatewaytest.Pick(x.u, "", "", "/temp-queue/"+x.u.TemporaryName(), x.u.Address())
	return x.do("SEND", "destination:"+x.destination(to), "reply-to:"+replyTo, "transaction:"+x.tx, "="+x.u.Text(to))
}

func (x *intruder) subscribe(destination string, headers ...string) error {
	x.subscription = fmt.Sprint(x.receipts)
	mode := gatewaytest.Pick(x.u, "ack:auto", "ack:client", "ack:client-individual")
	err := x.do("SUBSCRIBE", append(headers, "id:"+x.subscription, "destination:"+destination, mode)...)
	return cmp.Or(err, x.settle())
}

func (x *intruder) settle() (err error) {
	for _, m := range x.take() {
		if m.Get("ack") != "" {
			verb, requeue := gatewaytest.Pick(x.u, "ACK", "ACK", "NACK"), gatewaytest.Pick(x.u, "true", "false")
			err = cmp.Or(err, x.do(verb, id(m), "requeue:"+requeue, "transaction:"+x.tx))
		}
	}
	return err
}

func (x *intruder) transact() error {
	x.tx = fmt.Sprint(x.token, "/", x.receipts+1)
	_ = x.do("BEGIN", "transaction:"+x.tx) // the commit fails too
	_ = gatewaytest.Pick(x.u, x.send, x.send, x.Moves()["receive"])()
	x.last, x.tx = x.tx, ""
	name := gatewaytest.Pick(x.u, "", "", x.u.Other().(*intruder).last)
	return x.do(gatewaytest.Pick(x.u, "COMMIT", "COMMIT", "ABORT"), "transaction:"+x.last, "oncemq-tx:"+name)
}

func (x *intruder) ask() error {
	name := gatewaytest.Pick(x.u, x.last, x.u.Other().(*intruder).last)
	answer, err := x.call("SEND", "destination:$oncemq.outcome", "oncemq-tx:"+name)
	if err == nil && name != x.last && !x.u.SharesUser() && answer.Get("oncemq-outcome") != command.TxExpired.String() {
		x.u.Fail("learned the outcome of another user's transaction")
	}
	return err
}
