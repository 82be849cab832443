package cluster

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/test/oldversions"
)

// backlogBatch is how many messages of a backlog go into one transaction.
const backlogBatch = 1000

// TestUpgradeKeepsDelayedAndReturnedBacklog has the last release store a backlog, of a million messages with
// ONCEMQ_LONG=1. Other queues must commit after each step of the upgrade, and the backlog must then arrive in order.
func TestUpgradeKeepsDelayedAndReturnedBacklog(t *testing.T) {
	t.Parallel()
	each := 5 * backlogBatch
	if os.Getenv("ONCEMQ_LONG") != "" {
		each = 500_000
	}
	former := oldversions.Binary(t, oldversions.Commits[len(oldversions.Commits)-1])
	c := StartWith(t, localcluster.Config{Binary: former, Dir: t.TempDir(), Nodes: 1})
	n := c.Nodes[0]
	queues := []string{"backlog.delayed", "backlog.returned"}
	setDelay := func(queue, delay string) { CLI(t, n.Admin, "", "policy", "set", queue, "redelivery-delay="+delay) }
	for _, queue := range queues {
		setDelay(queue, "24h")
		c.sendNumbered(queue, each)
		c.takeNumbered(queue, each, 0, func(tx *oncemq.Tx, d *oncemq.Delivery) error {
			return tx.Modify(d, oncemq.Modification{Failed: true})
		})
	}
	setDelay(queues[1], "1ms")
	Eventually(t, 5*time.Minute, "the messages have returned", func() bool { return n.delayed(t, queues[1]) == 0 })

	u := &upgrade{Cluster: c, t: t, traffic: startTraffic(t, c.URLs())}
	u.traffic.more()
	u.roll(Binary(t), n)
	start := time.Now()
	if f, err := u.finalize(n); err != nil || f.Level != command.Level {
		t.Fatalf("finalize: %+v, %v", f, err)
	}
	t.Logf("finalize took %v", time.Since(start))
	u.traffic.more()
	u.roll(Binary(t), n)
	if delayed := n.delayed(t, queues[0]); delayed != each {
		t.Fatalf("%d of %d messages are still delayed", delayed, each)
	}
	setDelay(queues[0], "1ms")
	u.traffic.more()
	Eventually(t, 5*time.Minute, "the messages are due", func() bool { return n.delayed(t, queues[0]) == 0 })
	u.traffic.verify()
	for _, queue := range queues {
		c.takeNumbered(queue, each, 1, func(tx *oncemq.Tx, d *oncemq.Delivery) error { return tx.Accept(d) })
		n.AwaitDepth(queue, 0)
	}
}

func (n *Node) delayed(t *testing.T, queue string) int {
	t.Helper()
	q, _, err := n.Queue(t.Context(), queue)
	if err != nil {
		t.Fatal(err)
	}
	return int(q.Delayed)
}

// inBatches calls do for the numbers below count, in transactions of backlogBatch.
func (c *Cluster) inBatches(count int, do func(ctx context.Context, tx *oncemq.Tx, i int64) error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	client := c.Dial(c.URLs(), nil)
	session, err := client.OpenSession(ctx, nil)
	c.Check(err)
	for from := 0; from < count; from += backlogBatch {
		tx, err := session.Begin(ctx)
		c.Check(err)
		for i := from; i < from+backlogBatch && err == nil; i++ {
			err = do(ctx, tx, int64(i))
		}
		c.Check(err)
		c.Check(tx.Commit(ctx))
	}
	c.Check(client.Close(ctx))
}

func (c *Cluster) sendNumbered(queue string, count int) {
	c.inBatches(count, func(ctx context.Context, tx *oncemq.Tx, i int64) error {
		out, err := tx.Session().Sender(ctx, queue)
		if err != nil {
			return err
		}
		return tx.Send(ctx, out, &oncemq.Message{Value: i})
	})
}

// takeNumbered settles the messages of sendNumbered, and checks their order and their delivery counts.
func (c *Cluster) takeNumbered(queue string, count, failures int, settle func(*oncemq.Tx, *oncemq.Delivery) error) {
	var in *oncemq.Receiver
	c.inBatches(count, func(ctx context.Context, tx *oncemq.Tx, i int64) (err error) {
		if in == nil {
			in, err = tx.Session().NewReceiver(ctx, queue, &oncemq.ReceiverOptions{Prefetch: 2 * backlogBatch})
			c.Check(err)
		}
		d, err := in.Receive(ctx)
		if err != nil {
			return err
		}
		if d.Message.Value != i || int(d.DeliveryCount()) != failures {
			return fmt.Errorf("%s: message %d is %v, after %d failures", queue, i, d.Message.Value, d.DeliveryCount())
		}
		return settle(tx, d)
	})
}
