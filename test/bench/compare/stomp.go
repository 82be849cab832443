package main

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/cli/bench"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

// overSTOMP reaches a broker's usual port with one STOMP client, whichever broker it is.
type overSTOMP struct{}

func (overSTOMP) dial(urls []string, queue string) client {
	_, address, _ := strings.Cut(urls[0], "://")
	return &stompClient{must(stompconn.Open(must(net.Dial("tcp", address)), "login", "a", "passcode", "a")), queue}
}

type stompClient struct {
	*stompconn.Conn
	queue string
}

func (c *stompClient) put(body []byte, name, value string) {
	c.Put("SEND", body, "destination", c.queue, "destination-type", "ANYCAST", "persistent", "true",
		"content-length", strconv.Itoa(len(body)), name, value)
}

func (c *stompClient) receipt(context.Context) error {
	_, err := c.Next()
	return err
}

func (c *stompClient) send(_ context.Context, body []byte) (bench.Op, error) {
	c.put(body, "receipt", "r")
	return c.receipt, nil
}

func (c *stompClient) commit(ctx context.Context, body []byte) error {
	c.Put("BEGIN", nil, "transaction", "t")
	for range batch {
		c.put(body, "transaction", "t")
	}
	c.Put("COMMIT", nil, "transaction", "t", "receipt", "r")
	return c.receipt(ctx)
}

func (*stompClient) receive(context.Context) ([]byte, error) { return nil, errors.ErrUnsupported }

// close waits for the sends in flight, so that they do not create the queue again after its deletion.
func (c *stompClient) close() {
	c.Put("DISCONNECT", nil, "receipt", "end")
	for must(c.Next()).Get("receipt-id") != "end" {
	}
	check(c.Close())
}
