// This program is built with the Go client of each version, so it may use only the oldest release's API.
//
//	client exercise URL   uses every AMQP extension of the client and checks the results
//	client populate URL   creates what session.sh inspects, prints a line, and stays connected
//	client login URL      connects anonymously, and as the user shop in each way that the scheme allows
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq"
)

var ctx = context.Background()

func main() {
	map[string]func(string){"exercise": exercise, "populate": populate, "login": login}[os.Args[1]](os.Args[2])
}

func login(url string) {
	logins := []oncemq.Credentials{{}, {User: "shop", Password: "of-the-shop"}}
	var secure *tls.Config
	if strings.HasPrefix(url, "amqps:") {
		secure = &tls.Config{InsecureSkipVerify: true}
		logins = append(logins, oncemq.Credentials{User: "shop", Password: "of-the-shop", Plain: true})
	}
	for _, who := range logins {
		fmt.Printf("%+v\n", who)
		check(must(oncemq.Dial(ctx, url, &oncemq.Config{Credentials: who, TLS: secure})).Close(ctx))
	}
}

type scenario struct {
	client  *oncemq.Client
	session *oncemq.Session
	// loseReply makes the connection drop the next bytes from the broker and close.
	loseReply atomic.Bool
}

type lossyConn struct {
	net.Conn
	lose *atomic.Bool
}

func (c lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.lose.CompareAndSwap(true, false) {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return n, err
}

func exercise(url string) {
	s := &scenario{}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return lossyConn{conn, &s.loseReply}, nil
	}
	s.client = must(oncemq.Dial(ctx, url, &oncemq.Config{ClientID: "compat", DialContext: dial}))
	s.session = must(s.client.OpenSession(ctx, nil))
	s.transactions()
	s.lostReplies()
	s.preparedTransactions()
	s.deadLetters()
	s.subscriptions()
	s.requests()
	check(s.client.Close(ctx))
	fmt.Println("transactions, lost replies, prepared transactions, dead letters, subscriptions, requests: ok")
}

func (s *scenario) transactions() {
	in := s.receiver("in", nil)
	for range 2 {
		check(s.sender("in").Send(ctx, &oncemq.Message{Value: "order", DuplicateID: "once"}))
	}
	move := func() *oncemq.Tx {
		tx, d := must(s.session.Begin(ctx)), must(in.Receive(ctx))
		check(errors.Join(tx.Accept(d), tx.Send(ctx, s.sender("out"), d.Message)))
		return tx
	}
	check(move().Rollback(ctx))
	tx := move()
	check(tx.Commit(ctx))
	equal("outcome", must(s.client.Outcome(ctx, tx.ID())), oncemq.Committed)
	equal("state", must(s.client.Peek(ctx, tx.ID())).State, oncemq.TxCommitted)
	expect(in)
	expect(s.receiver("out", nil), "order")
}

// lostReplies needs the session to resume, and the broker to recognize a repeated send and commit.
func (s *scenario) lostReplies() {
	to := s.sender("resumed")
	s.loseReply.Store(true)
	check(to.Send(ctx, oncemq.NewText("sent")))
	tx := must(s.session.Begin(ctx))
	s.loseReply.Store(true)
	check(tx.Send(ctx, to, oncemq.NewText("committed")))
	check(tx.Commit(ctx))
	equal("a reply is still to be lost", s.loseReply.Load(), false)
	expect(s.receiver("resumed", nil), "sent", "committed")
}

func (s *scenario) preparedTransactions() {
	s.prepare("prepared", "keep", "drop")
	var listed []oncemq.XID
	for xid, err := range s.client.ListPrepared(ctx) {
		listed = append(listed, must(xid, err))
	}
	slices.Sort(listed)
	equal("prepared transactions", fmt.Sprint(listed), "[drop keep]")
	check(s.client.CommitPrepared(ctx, "keep"))
	check(s.client.RollbackPrepared(ctx, "drop"))
	expect(s.receiver("prepared", nil), "keep")
}

func (s *scenario) deadLetters() {
	check(s.sender("bad").Send(ctx, oncemq.NewText("poison")))
	check(must(s.receiver("bad", nil).Receive(ctx)).Reject(ctx, "unreadable"))
	d := must(s.receiver("DLQ.bad", nil).Receive(ctx))
	equal("dead letter", d.Message.Value, "poison")
	equal("original address", d.Message.Annotations["x-opt-ORIG-ADDRESS"], "bad")
	equal("has its history", d.Message.Annotations["x-opt-oncemq-death"] != nil, true)
}

func (s *scenario) subscriptions() {
	durable := &oncemq.Subscription{Name: "eu", Durable: true}
	options := &oncemq.ReceiverOptions{Selector: "region = 'EU'", Subscription: durable}
	check(s.receiver("topic://news", options).Close(ctx))
	for _, region := range []string{"US", "EU"} {
		m := &oncemq.Message{Value: region, Properties: map[string]any{"region": region}}
		check(s.sender("topic://news").Send(ctx, m))
	}
	r := s.receiver("topic://news", options)
	expect(r, "EU")
	check(r.Unsubscribe(ctx))
}

func (s *scenario) requests() {
	serving, stop := context.WithCancel(ctx)
	echo := func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) (*oncemq.Message, error) {
		return &oncemq.Message{Value: d.Message.Value}, nil
	}
	stopped := make(chan error)
	go func() { stopped <- oncemq.Reply(serving, s.client, "echo", 1, echo) }()
	reply := must(must(s.client.NewRequester(ctx, "echo")).Request(ctx, oncemq.NewText("ping")))
	equal("reply", reply.Value, "ping")
	stop()
	<-stopped
}

func populate(url string) {
	config := &oncemq.Config{ClientID: "till-1", Credentials: oncemq.Credentials{User: "shop", Password: "s3cret"}}
	s := &scenario{client: must(oncemq.Dial(ctx, url, config))}
	s.session = must(s.client.OpenSession(ctx, nil))
	orders := s.receiver("orders", &oncemq.ReceiverOptions{Prefetch: 1})
	check(must(orders.Receive(ctx)).Reject(ctx, "sold out"))
	must(orders.Receive(ctx))
	durable := &oncemq.Subscription{Name: "till", Durable: true}
	check(s.receiver("topic://prices", &oncemq.ReceiverOptions{Subscription: durable}).Close(ctx))
	s.prepare("orders", "sale-1", "sale-2")
	check(must(s.session.Begin(ctx)).Send(ctx, s.sender("orders"), oncemq.NewText("left open")))
	// This round trip makes sure that the broker has seen the open transaction.
	check(s.sender("orders").Send(ctx, oncemq.NewText("last")))
	fmt.Println("populated")
	<-time.After(time.Hour)
}

// prepare leaves one prepared transaction for each xid, which sends the xid to address.
func (s *scenario) prepare(address string, xids ...string) {
	for _, xid := range xids {
		tx := must(s.session.Begin(ctx))
		check(tx.Send(ctx, s.sender(address), oncemq.NewText(xid)))
		check(tx.Prepare(ctx, oncemq.XID(xid)))
	}
}

func (s *scenario) sender(address string) *oncemq.Sender { return must(s.session.Sender(ctx, address)) }

func (s *scenario) receiver(address string, options *oncemq.ReceiverOptions) *oncemq.Receiver {
	return must(s.session.NewReceiver(ctx, address, options))
}

// expect receives exactly the given bodies.
func expect(r *oncemq.Receiver, bodies ...any) {
	for _, body := range bodies {
		d := must(r.Receive(ctx))
		equal("body from "+r.Address(), d.Message.Value, body)
		check(d.Accept(ctx))
	}
	_, err := r.ReceiveNoWait(ctx)
	equal(r.Address()+" is empty", errors.Is(err, oncemq.ErrNoMessage), true)
}

func equal(what string, got, want any) {
	if got != want {
		panic(fmt.Sprintf("%s: got %v, want %v", what, got, want))
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
