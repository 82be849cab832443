package main

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/bench"
)

// topicBroker is a broker with a Go client that can publish to many subscribers.
type topicBroker interface {
	// topics returns a view of the broker in which each queue is a topic. A subscription ends with its connection.
	topics() broker
}

type ourTopics struct{ *cluster }

func (c *cluster) topics() broker { return ourTopics{c} }

// subscribe also creates the topic, so it must come before the publisher's dial.
func (ourTopics) subscribe(urls []string, topic string, count int) (all []receiver) {
	for range count {
		c := &ourClient{Client: dialOurs(urls)}
		var err error
		c.next, c.stop, err = bench.Consume(ctx, c.Client, topic, &oncemq.ReceiverOptions{
			Subscription: &oncemq.Subscription{},
		})
		check(err)
		all = append(all, c)
	}
	return all
}

// rabbitTopics has a fanout exchange for a topic, and an exclusive classic queue for each subscriber.
type rabbitTopics struct{ rabbits }

func (r rabbits) topics() broker { return rabbitTopics{r} }

func (r rabbitTopics) create(topic string) []string {
	r.manage(func(c *amqp.Channel) error { return c.ExchangeDeclare(topic, "fanout", true, false, false, false, nil) })
	return rabbitURLs
}

func (r rabbitTopics) remove(topic string) {
	r.manage(func(c *amqp.Channel) error { return c.ExchangeDelete(topic, false, false) })
}

func (rabbitTopics) dial(urls []string, topic string) client {
	c := dialRabbit(urls, "")
	c.exchange = topic
	return c
}

func (rabbitTopics) subscribe(urls []string, topic string, count int) (all []receiver) {
	for range count {
		c := dialRabbit(urls, "")
		c.queue = must(c.QueueDeclare("", false, false, true, false, nil)).Name
		check(c.QueueBind(c.queue, "", topic, false, nil))
		c.mode.Do(c.subscribe)
		all = append(all, c)
	}
	return all
}

// natsTopics has a stream that keeps its messages for a topic, and an ordered consumer for each subscriber.
type natsTopics struct{ *natsCluster }

func (c *natsCluster) topics() broker { return natsTopics{c} }

func (c natsTopics) create(topic string) []string {
	return c.createStream(jetstream.StreamConfig{Name: topic})
}

func (natsTopics) dial(urls []string, topic string) client {
	return &natsClient{JetStream: connectNATS(urls[0]), queue: topic}
}

func (natsTopics) subscribe(urls []string, topic string, count int) (all []receiver) {
	for range count {
		c := &natsClient{JetStream: connectNATS(urls[0])}
		c.messages = must(must(c.OrderedConsumer(ctx, topic, jetstream.OrderedConsumerConfig{})).Messages())
		all = append(all, natsSubscriber{c})
	}
	return all
}

// natsSubscriber does not acknowledge, because an ordered consumer takes no acknowledgements.
type natsSubscriber struct{ *natsClient }

func (c natsSubscriber) receive(ctx context.Context) ([]byte, error) {
	m, err := c.messages.Next(jetstream.NextContext(ctx))
	if err != nil {
		return nil, err
	}
	return m.Data(), nil
}

// kafkaTopics gives each subscriber a consumer without a group, which stores no offsets.
type kafkaTopics struct{ *kafka }

func (k *kafka) topics() broker { return kafkaTopics{k} }

func (kafkaTopics) subscribe(_ []string, topic string, count int) (all []receiver) {
	for range count {
		all = append(all, &kafkaRecords{client: must(kgo.NewClient(kafkaOptions(topic, kgo.ConsumeTopics(topic))...))})
	}
	return all
}
