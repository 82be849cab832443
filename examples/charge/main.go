// Command charge charges each order's card once, at a bank that loses answers. docs/messaging/idempotency.md explains
// it. It runs the bank, sends the orders and works them off.
//
//	oncemq queue create charges
//	go run ./examples/charge
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log"
	"net/http/httptest"

	"github.com/oncemq/oncemq"
)

const orders = 12

func main() {
	urls := flag.String("urls", "amqp://127.0.0.1:5672", "address list of the cluster")
	forgetful := flag.Bool("forgetful", false, "let the bank forget each key at once, as a real one does after a day")
	flag.Parse()
	b := newBank(*forgetful)
	if err := run(context.Background(), *urls, b); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d orders, %s\n", orders, b.summary())
}

func run(ctx context.Context, urls string, b *bank) error {
	server := httptest.NewServer(b)
	defer server.Close()
	client, err := oncemq.Dial(ctx, urls, nil)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close(ctx) }()

	working, stop := context.WithCancel(ctx)
	shopped := make(chan error, 1)
	go func() {
		defer stop()
		shopped <- shop(working, client)
	}()
	if err := oncemq.Consume(working, client, "charges", 4, worker{bank: server.URL}.handle); working.Err() == nil {
		return err
	}
	return <-shopped
}

// shop places the orders of four customers, and waits for their receipts.
func shop(ctx context.Context, client *oncemq.Client) error {
	session, err := client.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	charges, err := session.Sender(ctx, "charges")
	if err != nil {
		return err
	}
	for i := range orders {
		order := &oncemq.Message{
			GroupID:    fmt.Sprint("customer-", i%4),
			Properties: map[string]any{"order": rand.Text(), "cents": int64(500 + i)},
		}
		if err := charges.Send(ctx, order); err != nil {
			return err
		}
	}
	receipts, err := session.NewReceiver(ctx, "charged", nil)
	if err != nil {
		return err
	}
	for range orders {
		receipt, err := receipts.Receive(ctx)
		if err != nil {
			return err
		}
		if err := receipt.Accept(ctx); err != nil {
			return err
		}
	}
	return nil
}
