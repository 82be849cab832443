// Command request is a service and its client in one program. The service replies with the length of each text and
// counts the requests. Each reply and its count are one transaction.
//
//	go run ./examples/request --serve
//	go run ./examples/request some texts "to be measured"
//
// Any number of services and clients may run, connected to any nodes of the cluster (--urls).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/oncemq/oncemq"
)

func main() {
	urls := flag.String("urls", "amqp://127.0.0.1:5672", "address list of the cluster")
	serve := flag.Bool("serve", false, "answer requests until interrupted")
	timeout := flag.Duration("timeout", 10*time.Second, "how long to wait for a reply")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := oncemq.Dial(ctx, *urls, nil)
	if err == nil {
		defer c.Close(context.Background())
		if *serve {
			err = oncemq.Reply(ctx, c, "lengths", 4, length)
		} else {
			err = ask(ctx, c, flag.Args(), *timeout)
		}
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// length answers one request.
func length(ctx context.Context, tx *oncemq.Tx, request *oncemq.Delivery) (*oncemq.Message, error) {
	text, ok := request.Message.Value.(string)
	if !ok {
		return oncemq.NewText("that is no text"), nil // an error would redeliver the request
	}
	measured, err := tx.Session().Sender(ctx, "measured")
	if err != nil {
		return nil, err
	}
	if err := tx.Send(ctx, measured, oncemq.NewText(text)); err != nil {
		return nil, err
	}
	return &oncemq.Message{Value: int64(utf8.RuneCountInString(text))}, nil
}

// ask sends the requests one at a time.
func ask(ctx context.Context, c *oncemq.Client, texts []string, timeout time.Duration) error {
	lengths, err := c.NewRequester(ctx, "lengths")
	if err != nil {
		return err
	}
	defer lengths.Close(context.WithoutCancel(ctx))
	for _, text := range texts {
		waiting, cancel := context.WithTimeout(ctx, timeout)
		reply, err := lengths.Request(waiting, oncemq.NewText(text))
		cancel()
		if err != nil {
			return fmt.Errorf("%q: %w", text, err)
		}
		fmt.Printf("%q: %v\n", text, reply.Value)
	}
	return nil
}
