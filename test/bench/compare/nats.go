package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncemq/oncemq/internal/bench"
)

// natsCluster is three NATS nodes, each named after its port. A queue is a stream with work-queue retention and
// one durable consumer.
type natsCluster struct {
	nodes []int
	js    jetstream.JetStream
}

const natsAddress = "127.0.0.1:6300"

func startNATS() *natsCluster {
	c := &natsCluster{}
	for port := 6300; port < 6303; port++ {
		dir := disks.nodeDir(fmt.Sprint("nats", port))
		write(dir+"/conf", fmt.Sprintf(`server_name: "%d", port: %[1]d, jetstream {store_dir: %q, sync_interval: always}
			cluster {name: c, listen: "127.0.0.1:%d",
			routes: ["nats://127.0.0.1:6310", "nats://127.0.0.1:6311", "nats://127.0.0.1:6312"]}`,
			port, dir, port+10))
		c.nodes = append(c.nodes, spawn(dir, *peers+"/nats-server", "-c", "conf"))
		awaitPort(port)
	}
	c.js = connectNATS(natsAddress)
	return c
}

func connectNATS(address string) jetstream.JetStream {
	return must(jetstream.New(must(nats.Connect(address))))
}

func (c *natsCluster) create(queue string) []string {
	config := jetstream.StreamConfig{Name: queue, Retention: jetstream.WorkQueuePolicy, AllowAtomicPublish: true}
	urls := c.createStream(config)
	until(func() error {
		_, err := c.js.CreateConsumer(ctx, queue, jetstream.ConsumerConfig{Durable: "c", MaxAckPending: 20_000})
		return err
	})
	return urls
}

// createStream creates a stream on all nodes, and returns their addresses with its leader first.
func (c *natsCluster) createStream(config jetstream.StreamConfig) (urls []string) {
	config.Replicas = len(c.nodes)
	until(func() error {
		s, err := c.js.CreateStream(ctx, config)
		if err == nil {
			urls = []string{"127.0.0.1:" + s.CachedInfo().Cluster.Leader}
			for _, follower := range s.CachedInfo().Cluster.Replicas {
				urls = append(urls, "127.0.0.1:"+follower.Name)
			}
		}
		if err == nil && len(urls) != len(c.nodes) {
			return fmt.Errorf("stream %s is only on %v", config.Name, urls)
		}
		return err
	})
	return urls
}

func (c *natsCluster) remove(queue string) {
	until(func() error {
		if err := c.js.DeleteStream(ctx, queue); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return err
		}
		return nil
	})
}

func (*natsCluster) peerPorts() []int { return []int{6310, 6311, 6312} }
func (c *natsCluster) pids() []int    { return c.nodes }

type natsClient struct {
	jetstream.JetStream
	queue    string
	consumer jetstream.Consumer
	messages jetstream.MessagesContext
}

func (*natsCluster) dial(urls []string, queue string) client {
	c := &natsClient{JetStream: connectNATS(urls[0]), queue: queue}
	until(func() (err error) { c.consumer, err = c.Consumer(ctx, queue, "c"); return err })
	return c
}

func (c *natsClient) send(_ context.Context, body []byte) (bench.Op, error) {
	answer, err := c.PublishAsync(c.queue, body)
	return func(ctx context.Context) error {
		select {
		case <-answer.Ok():
			return nil
		case err := <-answer.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}, err
}

// commit publishes an atomic batch (NATS ADR-50). The server answers only its first and last messages.
func (c *natsClient) commit(ctx context.Context, body []byte) (err error) {
	id := rand.Text()
	for i := 1; i <= batch && err == nil; i++ {
		m := &nats.Msg{Subject: c.queue, Data: body, Header: nats.Header{"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {strconv.Itoa(i)}}}
		if i == batch {
			m.Header.Set("Nats-Batch-Commit", "1")
		}
		if i != 1 && i != batch {
			err = c.Conn().PublishMsg(m)
		} else if m, err = c.Conn().RequestMsgWithContext(ctx, m); err == nil && bytes.Contains(m.Data, []byte(`"error"`)) {
			err = errors.New(string(m.Data))
		}
	}
	return err
}

func (c *natsClient) receive(ctx context.Context) ([]byte, error) {
	if c.messages == nil {
		c.messages = must(c.consumer.Messages())
	}
	m, err := c.messages.Next(jetstream.NextContext(ctx))
	if err != nil {
		return nil, err
	}
	return m.Data(), m.Ack()
}

func (c *natsClient) close() {
	if c.messages != nil {
		c.messages.Stop()
	}
	c.Conn().Close()
}
