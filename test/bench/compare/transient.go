package main

import (
	"context"

	"github.com/nats-io/nats.go"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncemq/oncemq/internal/bench"
)

// transientBroker is a broker with a Go client that can send messages which need not survive a crash.
type transientBroker interface {
	// transient returns a view of the broker in which all messages are of that kind.
	transient() broker
}

// unconfirmed stands for the confirmation of a send that gets none.
func unconfirmed(context.Context) error { return nil }

type ourTransient struct{ *cluster }

func (c *cluster) transient() broker { return ourTransient{c} }

func (c ourTransient) dial(urls []string, queue string) client {
	sender := c.cluster.dial(urls, queue).(*ourClient)
	sender.transient = true
	return sender
}

// rabbitTransient has classic queues, because a quorum queue stores every message.
type rabbitTransient struct{ rabbits }

func (r rabbits) transient() broker { return rabbitTransient{r} }

func (r rabbitTransient) create(queue string) []string { return r.declare(queue, "classic") }

func (rabbitTransient) dial(urls []string, queue string) client {
	return rabbitTransientClient{dialRabbit(urls, queue)}
}

type rabbitTransientClient struct{ *rabbitClient }

func (c rabbitTransientClient) send(_ context.Context, body []byte) (bench.Op, error) {
	return unconfirmed, c.Publish("", c.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Transient, Body: body})
}

// coreNATS is NATS without JetStream. A queue is a subject with a queue group.
type coreNATS struct{ *natsCluster }

func (c *natsCluster) transient() broker { return coreNATS{c} }

func (coreNATS) create(string) []string { return []string{natsAddress} }
func (coreNATS) remove(string)          {}

type coreClient struct {
	*natsClient
	subscription *nats.Subscription
}

func (coreNATS) dial(urls []string, queue string) client {
	return &coreClient{natsClient: &natsClient{JetStream: connectNATS(urls[0]), queue: queue}}
}

func (n coreNATS) subscribe(urls []string, queue string, count int) (all []receiver) {
	for range count {
		c := n.dial(urls, queue).(*coreClient)
		c.subscription = must(c.Conn().QueueSubscribeSync(queue, "c"))
		check(c.Conn().Flush())
		all = append(all, c)
	}
	return all
}

func (c *coreClient) send(_ context.Context, body []byte) (bench.Op, error) {
	return unconfirmed, c.Conn().Publish(c.queue, body)
}

func (c *coreClient) receive(ctx context.Context) ([]byte, error) {
	m, err := c.subscription.NextMsgWithContext(ctx)
	if err != nil {
		return nil, err
	}
	return m.Data, nil
}
