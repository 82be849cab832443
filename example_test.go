package oncemq_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncetest"
)

var ctx = context.Background()

// must and check stand in for real error handling.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// shop starts a node, queues the given orders and connects to it.
func shop(orders ...string) (cluster *oncetest.Cluster, c *oncemq.Client, s *oncemq.Session, end func()) {
	cluster = must(oncetest.Start(1))
	c = must(oncemq.Dial(ctx, cluster.URLs(), &oncemq.Config{
		ClientID: "shop", Failover: oncemq.Failover{Silence: time.Minute, ConnectTimeout: time.Minute},
	}))
	s = must(c.OpenSession(ctx, nil))
	for _, order := range orders {
		check(c.Send(ctx, "orders", oncemq.NewText(order)))
	}
	return cluster, c, s, func() { check(errors.Join(c.Close(ctx), cluster.Close())) }
}

// Consume one message and send another atomically, even if a node fails in between.
func ExampleDial() {
	cluster := must(oncetest.Start(3))
	defer cluster.Close()
	c := must(oncemq.Dial(ctx, cluster.URLs(), nil)) // amqp://mq1:5672,mq2:5672,mq3:5672
	defer c.Close(ctx)
	s := must(c.OpenSession(ctx, &oncemq.SessionOptions{OnFailover: oncemq.Resume}))
	defer s.Close(ctx)
	check(must(s.Sender(ctx, "orders")).Send(ctx, oncemq.NewMessage([]byte("pears"))))

	orders, receipts := must(s.NewReceiver(ctx, "orders", nil)), must(s.NewSender(ctx, "receipts", nil))
	d := must(orders.Receive(ctx))
	err := s.InTx(ctx, func(tx *oncemq.Tx) error {
		if err := tx.Accept(d); err != nil {
			return err
		}
		cluster.Home(c).Kill()
		return tx.Send(ctx, receipts, oncemq.NewMessage(d.Message.Data))
	})
	fmt.Println(oncemq.OutcomeOf(err), must(cluster.Depth(ctx, orders.Address())), must(cluster.Depth(ctx, receipts.Address())))
	// Output: committed 0 1
}

// In production, create users and connect to amqps:// addresses with Config.CAFile. SCRAM keeps the password off the
// network.
func ExampleCredentials() {
	cluster, _, _, end := shop()
	defer end()
	who := oncemq.Credentials{User: "mallory", Password: "a guess"}
	_, err := oncemq.Dial(ctx, cluster.URLs(), &oncemq.Config{Credentials: who})
	fmt.Println(who, errors.Is(err, oncemq.ErrCredentials))
	// Output: {User: "mallory", Password: hidden, Plain: false} true
}

// Events are for logging and status displays. The client reconnects by itself.
func ExampleEvent() {
	cluster, _, _, end := shop()
	defer end()
	lamp, log := make(chan string, 100), slog.New(slog.DiscardHandler)
	c := must(oncemq.Dial(ctx, cluster.URLs(), &oncemq.Config{
		ClientID: "till", Failover: oncemq.Failover{Shuffle: true, MaxBackoff: time.Second, ConnectTimeout: time.Minute},
		OnEvent: func(e oncemq.Event) {
			switch e.(type) {
			case oncemq.Connected, oncemq.Unblocked:
				lamp <- "green"
			case oncemq.Disconnected, oncemq.Blocked:
				lamp <- "yellow"
			case oncemq.ReconnectFailed, oncemq.Closed:
				lamp <- "red"
			case oncemq.Reconnecting, oncemq.AddressesChanged, oncemq.TemporaryQueueRecreated, oncemq.SubscriptionRecreated:
				log.Info("broker", "event", e)
			}
		},
	}))
	defer c.Close(ctx)
	cluster.CutConnections()
	fmt.Println(c.ClientID(), <-lamp, <-lamp, <-lamp)
	// Output: till green yellow green
}

// Four workers process each message in a transaction. If the handler fails, the message is redelivered.
func ExampleConsume() {
	_, c, s, end := shop("pears")
	defer end()
	go func() {
		_ = oncemq.Consume(ctx, c, "orders", 4, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
			if !d.Redelivered() {
				return errors.New("not now")
			}
			return tx.SendTo(ctx, "receipts", d.Message)
		})
	}()
	fmt.Println(must(must(s.NewReceiver(ctx, "receipts", nil)).Receive(ctx)).Message.Value)
	// Output: pears
}

// The first order waits in the broker for an hour, and the worker goes on.
func ExampleRetryAfter() {
	_, c, _, end := shop("pears", "plums")
	defer end()
	running, stop := context.WithCancel(ctx)
	defer stop()
	_ = oncemq.Consume(running, c, "orders", 1, func(_ context.Context, _ *oncemq.Tx, d *oncemq.Delivery) error {
		if d.Message.Value == "pears" {
			return fmt.Errorf("not ripe: %w", oncemq.RetryAfter(time.Hour))
		}
		fmt.Println(d.Message.Value)
		stop()
		return nil
	})
	// Output: plums
}

// A handler's error decides what becomes of its message. Only the panic counts as a failure here.
func ExampleConsumeWith() {
	_, c, s, end := shop("pears")
	defer end()
	attempts := 0
	//nolint:unconvert // the example names the type
	handle := oncemq.Handler(func(context.Context, *oncemq.Tx, *oncemq.Delivery) error {
		switch attempts++; attempts {
		case 1:
			return oncemq.RetryLater(errors.New("the database is down"))
		case 2:
			panic("a bug")
		}
		return oncemq.Reject(errors.New("no such fruit"))
	})
	running, stop := context.WithCancel(ctx)
	defer stop()
	err := oncemq.ConsumeWith(running, c, "orders", &oncemq.ConsumeOptions{
		HandlerTimeout: time.Minute,
		OnError: func(e *oncemq.ConsumeError) {
			_, panicked := errors.AsType[*oncemq.PanicError](e)
			fmt.Println(e, e.Delivery.DeliveryCount(), oncemq.IsRetryLater(e), panicked)
			if errors.Is(e, oncemq.ErrRejected) {
				stop()
			}
		},
	}, handle)
	fmt.Println(err, must(must(s.NewReceiver(ctx, "DLQ.orders", nil)).Receive(ctx)).Message.Value)
	// Output:
	// consume "orders": the database is down 0 true false
	// consume "orders": oncemq: the handler panicked: a bug 0 false true
	// consume "orders": no such fruit 1 false false
	// context canceled pears
}

// A receive loop of your own can treat errors as Consume does, with or without a transaction.
func ExampleDelivery_Fail() {
	_, _, s, end := shop("pears")
	defer end()
	orders := must(s.NewReceiver(ctx, "orders", nil))
	check(must(orders.Receive(ctx)).Fail(ctx, errors.New("card declined")))

	tx := must(s.Begin(ctx))
	check(tx.Accept(must(orders.Receive(ctx))))
	check(tx.Fail(ctx, fmt.Errorf("the bank is closed: %w", oncemq.ErrRetryLater)))

	d := must(orders.Receive(ctx))
	fmt.Println(d.DeliveryCount(), d.LastError())
	// Output: 1 card declined
}

// ReplyWith takes the same options as ConsumeWith.
func ExampleReplyWith() {
	_, c, _, end := shop()
	defer end()
	//nolint:unconvert // the example names the type
	price := oncemq.Responder(func(context.Context, *oncemq.Tx, *oncemq.Delivery) (*oncemq.Message, error) {
		return oncemq.NewText("3 EUR"), nil
	})
	go func() {
		_ = oncemq.ReplyWith(ctx, c, "prices", &oncemq.ConsumeOptions{Workers: 2, HandlerTimeout: time.Minute}, price)
	}()
	fmt.Println(must(must(c.NewRequester(ctx, "prices")).Request(ctx, oncemq.NewText("pears"))).Value)
	// Output: 3 EUR
}

// Every way of settling a delivery can be part of a transaction.
func ExampleTx() {
	cluster, _, s, end := shop("pears", "???", "plums", "figs")
	defer end()
	orders := must(s.NewReceiver(ctx, "orders", nil))
	tx := must(s.Begin(ctx))
	defer tx.Rollback(ctx)
	check(tx.Accept(must(orders.Receive(ctx))))
	check(tx.Reject(must(orders.Receive(ctx)), "no such fruit"))
	check(tx.Release(must(orders.Receive(ctx))))
	check(tx.Modify(must(orders.Receive(ctx)), oncemq.Modification{Failed: true}))
	fmt.Println(oncemq.OutcomeOf(tx.Commit(ctx)) == oncemq.Committed, errors.Is(tx.Commit(ctx), oncemq.ErrTxDone))
	fmt.Println(must(cluster.Depth(ctx, "orders")), must(cluster.Depth(ctx, "DLQ.orders")))
	// Output:
	// true true
	// 2 1
}

// A commit's outcome is unknown only if no node replied before its context ended. Any process can resolve it later by
// ID.
func ExampleClient_Outcome() {
	cluster, c, s, end := shop()
	defer end()
	check(s.InTx(ctx, func(*oncemq.Tx) error { return nil }))
	tx := must(s.Begin(ctx))
	cluster.Nodes[0].Pause()
	short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var stored string
	var failed *oncemq.TxError
	switch err := tx.Commit(short); {
	case errors.Is(err, oncemq.ErrRolledBack): // nothing took effect: safe to retry
	case errors.As(err, &failed) && failed.Outcome == oncemq.Unknown:
		stored = failed.ID.String()
	}

	cluster.Nodes[0].Kill()
	check(cluster.Nodes[0].Start())
	id := must(oncemq.ParseTxID(stored))
	outcome, err := c.Outcome(ctx, id)
	fmt.Println(id.Number(), outcome == oncemq.RolledBack, err)
	// Output: 2 true <nil>
}

// Peek does not decide a transaction. One from another cluster, or from before a restore, is reported as expired.
func ExampleClient_Peek() {
	_, c, s, end := shop()
	defer end()
	foreign := must(oncemq.ParseTxID("00090000000000000a2f0003c0ffee00/7"))
	for _, id := range []oncemq.TxID{must(s.Begin(ctx)).ID(), foreign} {
		switch status := must(c.Peek(ctx, id)); status.State {
		case oncemq.TxOpen, oncemq.TxPrepared:
			fmt.Println(status.State)
		case oncemq.TxCommitted, oncemq.TxRolledBack:
			fmt.Println(status.State, "at", status.DecidedAt, status.Reason)
		case oncemq.TxExpired:
			_, err := c.Outcome(ctx, id)
			fmt.Println("timeline", id.History(), id.IsZero(), errors.Is(err, oncemq.ErrExpired))
		}
	}
	// Output:
	// open
	// timeline 9 false true
}

// A prepared transaction survives restarts of broker and client. Any process of the same user can decide it.
func ExampleTx_Prepare() {
	cluster, c, s, end := shop()
	defer end()
	tx := must(s.Begin(ctx))
	check(tx.Send(ctx, must(tx.Session().Sender(ctx, "orders")), oncemq.NewText("pears")))
	check(tx.Prepare(ctx, oncemq.XID("sale-17")))
	cluster.Nodes[0].Kill()
	check(cluster.Nodes[0].Start())

	var prepared *oncemq.PreparedError
	if _, err := c.Outcome(ctx, tx.ID()); errors.As(err, &prepared) {
		fmt.Println("waits as", prepared.XID)
	}
	for xid, err := range c.ListPrepared(ctx) {
		check(err)
		if err := c.CommitPrepared(ctx, xid); errors.Is(err, oncemq.ErrHeuristic) {
			fmt.Println("an operator has rolled it back")
		}
	}
	fmt.Println(must(cluster.Depth(ctx, "orders")), c.RollbackPrepared(ctx, "sale-17"))
	// Output:
	// waits as sale-17
	// 1 oncemq: transaction "sale-17": committed
}

// Releasing a prepared transaction returns its message without counting a failure.
func ExampleClient_ReleasePrepared() {
	_, c, s, end := shop()
	defer end()
	check(must(s.Sender(ctx, "orders")).Send(ctx, oncemq.NewText("pears")))
	orders := must(s.NewReceiver(ctx, "orders", nil))
	tx := must(s.Begin(ctx))
	check(tx.Accept(must(orders.Receive(ctx))))
	check(tx.Prepare(ctx, "sale-18"))
	check(c.ReleasePrepared(ctx, "sale-18")) // the database is down
	again := must(orders.Receive(ctx))
	fmt.Println(again.Redelivered(), again.DeliveryCount())
	// Output: true 0
}

// Resend repeats an unanswered send, and the broker stores the message only once.
func ExampleSession_Resend() {
	cluster, _, s, end := shop()
	defer end()
	orders := must(s.NewSender(ctx, "orders", &oncemq.SenderOptions{Name: "till 1"}))
	defer orders.Close(ctx)
	receipt := must(orders.SendAsync(ctx, oncemq.NewText("pears")))
	<-receipt.Done()
	check(receipt.Wait(ctx))

	cluster.Nodes[0].Pause()
	short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	err := orders.Send(short, oncemq.NewText("plums"))
	cluster.Nodes[0].Resume()
	if unknown := (*oncemq.SendError)(nil); errors.As(err, &unknown) {
		fmt.Println(errors.Is(err, oncemq.ErrOutcomeUnknown), s.Resend(ctx, unknown.Receipt), must(cluster.Depth(ctx, "orders")))
	}
	// Output: true <nil> 2
}

// A delivery reports the message's earlier attempts and failures.
func ExampleDelivery() {
	_, _, s, end := shop("pears")
	defer end()
	orders := must(s.NewReceiver(ctx, "orders", nil))
	next := func() *oncemq.Delivery {
		d := must(orders.Receive(ctx))
		fmt.Println("attempt", d.Attempt(), "first", d.FirstAcquirer(), "failures", d.DeliveryCount())
		return d
	}
	check(next().Release(ctx))
	check(next().Modify(ctx, oncemq.Modification{Failed: true}))
	check(next().Reject(ctx, "sold out"))
	// Output:
	// attempt 1 first true failures 0
	// attempt 2 first false failures 0
	// attempt 3 first false failures 1
}

// How to tell the kinds of error apart.
func ExampleError() {
	_, _, s, end := shop("pears", "plums")
	defer end()
	advise := func(err error) {
		var refused *oncemq.Error
		switch {
		case errors.As(err, &refused):
			fmt.Println("the broker says", refused.Condition)
		case errors.Is(err, oncemq.ErrDeliveryLost):
			fmt.Println("nothing: it comes again")
		case errors.Is(err, oncemq.ErrHeld), errors.Is(err, oncemq.ErrTooManyUnknown):
			fmt.Println("finish what is open")
		case errors.Is(err, oncemq.ErrSettled), errors.Is(err, oncemq.ErrBrowsed), errors.Is(err, oncemq.ErrForeign), errors.Is(err, oncemq.ErrClosed):
			fmt.Println("fix the program")
		}
	}
	_, err := s.NewReceiver(ctx, "orders", &oncemq.ReceiverOptions{Selector: "price >"})
	advise(err)
	orders := must(s.NewReceiver(ctx, "orders", nil))
	first, second := must(orders.Receive(ctx)), must(orders.Receive(ctx))
	check(orders.AcceptThrough(ctx, second))
	advise(first.Release(ctx))
	// Output:
	// the broker says amqp:invalid-field
	// fix the program
}

// A message can be stored in its wire encoding.
func ExampleParseMessage() {
	m := &oncemq.Message{ID: oncemq.UUID{15: 1}, Value: "pears", Properties: map[string]any{"unit": oncemq.Symbol("kg")}}
	m = must(oncemq.ParseMessage(must(m.MarshalBinary())))
	fmt.Println(m.Value, m.Properties)
	// Output: pears map[unit:kg]
}

// A request returns its reply, or an error that says whether it may have been processed. Reply consumes the request and
// sends the reply atomically.
func ExampleRequester() {
	_, c, _, end := shop()
	defer end()
	go func() {
		_ = oncemq.Reply(ctx, c, "prices", 4, func(_ context.Context, _ *oncemq.Tx, request *oncemq.Delivery) (*oncemq.Message, error) {
			return oncemq.NewText(fmt.Sprint(request.Message.Value, " are cheap")), nil
		})
	}()
	prices := must(c.NewRequester(ctx, "prices"))
	defer prices.Close(ctx)
	fmt.Println(must(prices.Request(ctx, oncemq.NewText("apples"))).Value)
	// Output: apples are cheap
}

// A temporary queue never comes back, so a reply to it is given up although the client is connected.
func ExampleErrTemporaryGone() {
	_, c, s, end := shop()
	defer end()
	replies := must(s.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true}))
	address := replies.Address()
	check(replies.Close(ctx))
	_, err := s.Sender(ctx, address)
	fmt.Println(errors.Is(err, oncemq.ErrTemporaryGone), c.IsConnected())
	// Output: true true
}

// A browser reads a queue without consuming from it. ErrNoMessage marks the end.
func ExampleReceiver_ReceiveNoWait() {
	_, _, s, end := shop("pears", "plums")
	defer end()
	look := must(s.NewReceiver(ctx, "orders", &oncemq.ReceiverOptions{Browse: true}))
	defer look.Close(ctx)
	for {
		d, err := look.ReceiveNoWait(ctx)
		if errors.Is(err, oncemq.ErrNoMessage) {
			return
		}
		fmt.Println(must(d, err).Message.Value)
	}
	// Output:
	// pears
	// plums
}

// A durable subscription keeps messages while no receiver is attached. Its name and the ClientID identify it.
func ExampleSubscription() {
	_, _, s, end := shop()
	defer end()
	invoices := &oncemq.ReceiverOptions{Subscription: &oncemq.Subscription{Name: "invoices", Durable: true}}
	check(must(s.NewReceiver(ctx, "topic://sales", invoices)).Close(ctx))
	check(must(s.Sender(ctx, "topic://sales")).Send(ctx, oncemq.NewText("pears")))
	in := must(s.NewReceiver(ctx, "topic://sales", invoices))
	d := must(in.Receive(ctx))
	fmt.Println(d.Message.Value, d.Accept(ctx), in.Unsubscribe(ctx))
	fmt.Println("gone:", s.Unsubscribe(ctx, invoices.Subscription) != nil)
	// Output:
	// pears <nil> <nil>
	// gone: true
}

// Send a value as JSON, and read it. A handler returns the error of ReadJSON, which rejects the message.
func ExampleNewJSON() {
	type order struct {
		Fruit string `json:"fruit"`
	}
	m := must(oncemq.NewJSON(order{Fruit: "pears"}))
	var got order
	check(m.ReadJSON(&got))
	fmt.Println(m.Value, got.Fruit)
	fmt.Println(errors.Is(oncemq.NewText("pears").ReadJSON(&got), oncemq.ErrRejected))
	// Output:
	// {"fruit":"pears"} pears
	// true
}

// printer is a Tracer that prints each operation. For OpenTelemetry, use onceotel.Tracer{} instead.
type printer struct{}

func (printer) StartSend(_ context.Context, address string, m *oncemq.Message) (*oncemq.Message, func(error)) {
	return new(*m), func(err error) { fmt.Println("send", address, err) }
}

func (printer) StartProcess(ctx context.Context, address string, _ *oncemq.Message) (context.Context, func(error)) {
	return ctx, func(err error) { fmt.Println("process", address, err) }
}

func ExampleTracer() {
	cluster := must(oncetest.Start(1))
	c := must(oncemq.Dial(ctx, cluster.URLs(), &oncemq.Config{Tracing: oncemq.Tracer(printer{})}))
	defer func() { check(errors.Join(c.Close(ctx), cluster.Close())) }()
	check(c.Send(ctx, "orders", oncemq.NewText("pears")))
	// Output: send orders <nil>
}
