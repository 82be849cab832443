package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/cli/bench"
)

func (c *ourClient) worker() mover {
	s := must(c.OpenSession(ctx, nil))
	from := must(s.NewReceiver(ctx, c.queue, &oncemq.ReceiverOptions{Prefetch: workerPrefetch}))
	return &ourClient{session: s, sender: must(s.NewSender(ctx, c.queue, nil)), from: from}
}

// ourAddress returns the address for a key of a shape.
func ourAddress(shape string, key int) string {
	switch shape {
	case durableTopic:
		return "topic://" + shape
	case manyQueues:
		return fmt.Sprint(shape, key)
	}
	return shape
}

func (c *ourClient) producer(shape string, keys []int) keyedSend {
	senders := map[int]*oncemq.Sender{}
	for _, key := range keys {
		senders[key] = must(c.session.Sender(ctx, ourAddress(shape, key)))
	}
	return func(ctx context.Context, key int, body []byte) (bench.Op, error) {
		m := oncemq.NewMessage(body)
		switch shape {
		case messageGroups:
			m.GroupID = strconv.Itoa(key)
		case inSelectors:
			m.Properties = map[string]any{"region": strconv.Itoa(key)}
		}
		r, err := senders[key].SendAsync(ctx, m)
		return r.Wait, err
	}
}

func (c *ourClient) consumer(shape string, i int) func(context.Context) ([]byte, error) {
	var options oncemq.ReceiverOptions
	switch l := layouts[shape]; shape {
	case durableTopic:
		name := fmt.Sprint(shape, i)
		options.Subscription = &oncemq.Subscription{Name: name, Durable: true, Shared: true, Global: true}
	case inSelectors:
		var regions []string
		for _, key := range l.keysOf(i, l.consumers) {
			regions = append(regions, fmt.Sprintf("'%d'", key))
		}
		options.Selector = "region IN (" + strings.Join(regions, ", ") + ")"
	}
	return c.consume(ourAddress(shape, i), &options)
}
