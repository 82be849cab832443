package main

import (
	"context"
	"fmt"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncemq/oncemq/internal/cli/bench"
)

// exchanges has the type of the exchange that stands in for a topic, for groups or for selectors. The other shapes
// send to their queues directly.
var exchanges = map[string]string{durableTopic: "fanout", messageGroups: "x-consistent-hash", inSelectors: "direct"}

// channel opens another channel of the connection.
func (c *rabbitClient) channel(queue string) *rabbitClient {
	return &rabbitClient{Channel: must(c.conn.Channel()), conn: c.conn, queue: queue, prefetch: c.prefetch}
}

func (c *rabbitClient) worker() mover {
	w := c.channel(c.queue)
	w.prefetch = workerPrefetch
	w.mode.Do(w.subscribeInTransactions)
	return w
}

func (c *rabbitClient) producer(shape string, _ []int) keyedSend {
	return func(_ context.Context, key int, body []byte) (bench.Op, error) {
		if exchanges[shape] == "" {
			return c.publish("", shape+strconv.Itoa(key), body)
		}
		return c.publish(shape, strconv.Itoa(key), body)
	}
}

func (c *rabbitClient) consumer(shape string, i int) func(context.Context) ([]byte, error) {
	own := c.channel(fmt.Sprint(shape, i))
	if shape == connectionPerSend {
		own.queue = shape
	}
	check(declareQueue(own.Channel, own.queue))
	if kind := exchanges[shape]; kind != "" {
		check(own.ExchangeDeclare(shape, kind, true, false, false, false, amqp.Table{}))
		for _, key := range bindingKeys(shape, i) {
			check(own.QueueBind(own.queue, strconv.Itoa(key), shape, false, nil))
		}
	}
	own.mode.Do(own.subscribe)
	return own.receive
}

// bindingKeys returns the keys that bind the ith consumer's queue to a shape's exchange.
func bindingKeys(shape string, i int) []int {
	if l := layouts[shape]; shape == inSelectors {
		return l.keysOf(i, l.consumers)
	}
	return []int{1} // a weight for the consistent hash; a fanout exchange ignores it
}
