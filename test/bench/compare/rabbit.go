package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncemq/oncemq/internal/bench"
)

// rabbits holds the pids of three RabbitMQ nodes. Queues are declared on the first node, which therefore leads
// them.
type rabbits []int

func rabbitDir(i int) string { return disks.nodeDir(fmt.Sprint("rabbit", i)) }

// rabbitLine returns the command line that runs one of RabbitMQ's programs for node i.
func rabbitLine(i int, program string, args ...string) []string {
	dir := rabbitDir(i)
	return append([]string{
		"env", "HOME=" + scratch, "LANG=C.UTF-8", fmt.Sprintf("RABBITMQ_NODENAME=r%d@localhost", i),
		fmt.Sprint("RABBITMQ_DIST_PORT=", 6210+i),
		"RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir, "RABBITMQ_PID_FILE=" + dir + "/pid", "RABBITMQ_CONFIG_FILE=" + dir + "/rabbitmq.conf",
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + dir + "/plugins", "PATH=" + *peers + "/rabbit/bin:" + os.Getenv("PATH"),
		*peers + "/rabbit/lib/rabbitmq/sbin/" + program,
	}, args...)
}

func startRabbit() rabbits {
	r := make(rabbits, 3)
	for i := range r {
		settings := fmt.Sprintf("listeners.tcp.default = %d\n", 6200+i)
		settings += "cluster_formation.peer_discovery_backend = classic_config\n"
		for peer := range i + 1 {
			settings += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = r%d@localhost\n", peer+1, peer)
		}
		write(rabbitDir(i)+"/rabbitmq.conf", settings)
		write(rabbitDir(i)+"/plugins", "[].\n")
		r.start(i)
	}
	output(rabbitLine(0, "rabbitmqctl", "await_online_nodes", "3", "--timeout", "30")...)
	return r
}

func (r rabbits) start(i int) {
	spawn(rabbitDir(i), rabbitLine(i, "rabbitmq-server")...)
	awaitPort(6200 + i)
	r[i] = int(number(read(rabbitDir(i) + "/pid")))
}

var rabbitURLs = []string{"amqp://127.0.0.1:6200", "amqp://127.0.0.1:6201", "amqp://127.0.0.1:6202"}

func (r rabbits) manage(do func(*amqp.Channel) error) {
	until(func() error {
		c := dialRabbit(rabbitURLs, "")
		defer c.close()
		return do(c.Channel)
	})
}

func (r rabbits) create(queue string) []string { return r.declare(queue, "quorum") }

func (r rabbits) declare(queue, kind string) []string {
	r.manage(func(c *amqp.Channel) error {
		_, err := c.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": kind})
		return err
	})
	return rabbitURLs
}

func (r rabbits) remove(queue string) {
	r.manage(func(c *amqp.Channel) error { _, err := c.QueueDelete(queue, false, false, false); return err })
}

func (rabbits) peerPorts() []int             { return []int{6210, 6211, 6212} }
func (r rabbits) pids() []int                { return r }
func (r rabbits) prepareKill() (int, func()) { return r[0], func() { r.start(0) } }

type rabbitClient struct {
	*amqp.Channel
	conn       *amqp.Connection
	exchange   string // "" routes to queue
	queue      string
	mode       sync.Once
	deliveries <-chan amqp.Delivery
}

func (rabbits) dial(urls []string, queue string) client { return dialRabbit(urls, queue) }

func dialRabbit(urls []string, queue string) *rabbitClient {
	conn := must(amqp.Dial(urls[0]))
	return &rabbitClient{Channel: must(conn.Channel()), conn: conn, queue: queue}
}

func (c *rabbitClient) send(_ context.Context, body []byte) (bench.Op, error) {
	c.mode.Do(func() { check(c.Confirm(false)) })
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
	confirm, err := c.PublishWithDeferredConfirm(c.exchange, c.queue, false, false, message)
	return func(ctx context.Context) error {
		if ok, err := confirm.WaitContext(ctx); !ok {
			return errors.Join(errors.New("not confirmed"), err)
		}
		return nil
	}, err
}

func (c *rabbitClient) commit(ctx context.Context, body []byte) error {
	c.mode.Do(func() { check(c.Tx()) })
	for range batch {
		if _, err := c.send(ctx, body); err != nil {
			return err
		}
	}
	return c.TxCommit()
}

func (c *rabbitClient) receive(ctx context.Context) ([]byte, error) {
	c.mode.Do(c.subscribe)
	select {
	case d := <-c.deliveries:
		return d.Body, d.Ack(false)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *rabbitClient) move(ctx context.Context) error {
	c.mode.Do(c.subscribeInTransactions)
	body, err := c.receive(ctx)
	if err == nil {
		_, err = c.send(ctx, body)
	}
	return cmp.Or(err, c.TxCommit())
}

func (c *rabbitClient) subscribeInTransactions() {
	check(c.Tx())
	c.subscribe()
}

func (c *rabbitClient) subscribe() {
	const prefetch = 500
	check(c.Qos(prefetch, 0, false))
	c.deliveries = must(c.Consume(c.queue, "", false, false, false, false, nil))
}

func (c *rabbitClient) close() { _ = c.conn.Close() } // its node may have been killed
