package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

// backlogBatch is how many messages of a backlog go into one transaction.
const backlogBatch = 1000

// TestUpgradeKeepsDelayedAndReturnedBacklog has the last release store a backlog, of a million messages in
// a nightly run. Other queues must commit after each step of the upgrade, and the backlog must then arrive in order.
func TestUpgradeKeepsDelayedAndReturnedBacklog(t *testing.T) {
	t.Parallel()
	each := testkit.ByNight(2*backlogBatch, 500_000)
	former := oldversions.Binary(t, oldversions.Commits[len(oldversions.Commits)-1])
	c := cluster.StartWith(t, localcluster.Config{Binary: former, Dir: t.TempDir(), Nodes: 1})
	n := c.Nodes[0]
	queues := []string{"backlog.delayed", "backlog.returned"}
	setDelay := func(queue, delay string) {
		// With both settings, due retries keep the order of the queue.
		cluster.CLI(t, n.Admin, "", "policy", "set", queue, "max-failures=10", "redelivery-delay="+delay)
	}
	for _, queue := range queues {
		setDelay(queue, "24h")
		sendNumbered(c, queue, each)
		takeNumbered(c, queue, each, 0, func(tx *oncemq.Tx, d *oncemq.Delivery) error {
			return tx.Modify(d, oncemq.Modification{Failed: true})
		})
	}
	setDelay(queues[1], "1ms")
	testkit.AwaitWithin(t, 5*time.Minute, "the messages have returned", func() bool {
		return delayedIn(t, n, queues[1]) == 0
	})

	u := &upgrade{Cluster: c, t: t, traffic: startTraffic(t, c.URLs())}
	u.traffic.more()
	u.roll(cluster.Binary(t), n)
	start := time.Now()
	if f, err := u.finalize(n); err != nil || f.Level != command.Level {
		t.Fatalf("finalize: %+v, %v", f, err)
	}
	t.Logf("finalize took %v", time.Since(start))
	u.traffic.more()
	u.roll(cluster.Binary(t), n)
	if delayed := delayedIn(t, n, queues[0]); delayed != each {
		t.Fatalf("%d of %d messages are still delayed", delayed, each)
	}
	setDelay(queues[0], "1ms")
	u.traffic.more()
	testkit.AwaitWithin(t, 5*time.Minute, "the messages are due", func() bool {
		return delayedIn(t, n, queues[0]) == 0
	})
	u.traffic.verify()
	for _, queue := range queues {
		takeNumbered(c, queue, each, 1, func(tx *oncemq.Tx, d *oncemq.Delivery) error { return tx.Accept(d) })
		n.AwaitDepth(queue, 0)
	}
}

func delayedIn(t *testing.T, n *cluster.Node, queue string) int {
	t.Helper()
	var q adminapi.Queue
	if err := adminapi.Call(t.Context(), n.Admin, http.MethodGet, adminapi.Path("queues", queue), nil, &q); err != nil {
		t.Fatal(err)
	}
	return int(q.Delayed)
}

// inBatches calls do for the numbers below count, in transactions of backlogBatch.
func inBatches(c *cluster.Cluster, count int, do func(ctx context.Context, tx *oncemq.Tx, i int64) error) {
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

func sendNumbered(c *cluster.Cluster, queue string, count int) {
	inBatches(c, count, func(ctx context.Context, tx *oncemq.Tx, i int64) error {
		out, err := tx.Session().Sender(ctx, queue)
		if err != nil {
			return err
		}
		return tx.Send(ctx, out, &oncemq.Message{Value: i})
	})
}

// takeNumbered settles the messages of sendNumbered, and checks their order and their delivery counts.
func takeNumbered(c *cluster.Cluster, queue string, count, failures int,
	settle func(*oncemq.Tx, *oncemq.Delivery) error,
) {
	var in *oncemq.Receiver
	inBatches(c, count, func(ctx context.Context, tx *oncemq.Tx, i int64) (err error) {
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
