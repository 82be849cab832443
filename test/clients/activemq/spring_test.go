package activemq

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

var springRounds = flag.Int("spring.rounds", testkit.ByNight(1, 5),
	"how often to kill six nodes and then the second program")

// failoverURL returns the URL that the manual recommends.
func failoverURL(addrs ...string) string {
	return "failover:(tcp://" + strings.Join(addrs, ",tcp://") + ")?randomize=false"
}

// startShop starts Shop.java with the manual's properties.
func startShop(t *testing.T, c *cluster.Cluster, more ...string) *clients.Program {
	page, err := manual.Read("../../..", "docs/moving/activemq.md")
	c.Check(err)
	args := append([]string{"Shop"}, more...)
	for _, property := range strings.Fields(page.In("properties")[0].Code) {
		if name, _, isURL := strings.Cut(property, "failover:"); isURL {
			_, options, _ := strings.Cut(property, "randomize=false")
			property = name + failoverURL(c.Nodes[0].AMQP, c.Nodes[1].AMQP, c.Nodes[2].AMQP) + options
		}
		args = append(args, "--"+property)
	}
	shop := clients.Start(t, "boot-4.2.0", args...)
	if factory := shop.Expect("factory"); factory != "JmsPoolConnectionFactory" {
		t.Fatalf("Spring uses a %s, not the pool", factory)
	}
	return shop
}

func TestSpringBootWithItsPoolHandlesEachOrderOnceUnderKills(t *testing.T) {
	testkit.LongOnly(t)
	c, ctx := cluster.Start(t, 3), t.Context()
	receipts := func() int {
		q, _, _ := c.Leader().Queue(ctx, "receipts") // a failure counts as no progress
		return int(q.Depth)
	}
	awaitProgress := func() {
		before := receipts()
		c.Await("receipts arrive", func() bool { return receipts() > before+100 })
	}
	sender := startShop(t, c, "--shop.sends=true")
	for range *springRounds {
		second := startShop(t, c)
		for i := range 2 * len(c.Nodes) {
			awaitProgress()
			n := c.Nodes[i%len(c.Nodes)]
			n.Kill()
			awaitProgress()
			n.StartAndWait()
		}
		second.Kill()
	}
	var sent, rollbacks int
	_, err := fmt.Sscan(sender.Ask("stop", "sent"), &sent, &rollbacks)
	c.Check(err)
	c.Leader().AwaitDepth("orders", 0)
	checkReceipts(t, c, sent, receipts())
	t.Logf("%d orders; %d kills of nodes, %d of a program; the sender saw %d rollbacks",
		sent, 6**springRounds, *springRounds, rollbacks)
}

func TestSpringListenerWithSeveralThreadsRepliesOnce(t *testing.T) {
	testkit.LongOnly(t)
	page, err := manual.Read("../../..", "docs/moving/activemq.md")
	source, _ := os.ReadFile("../../harness/clients/src/boot/Listeners.java")
	if err != nil || page.Code("java") != string(source) {
		t.Fatalf("the manual's class differs from Listeners.java (%v)", err)
	}
	t.Run("activemq", func(t *testing.T) {
		c := cluster.Start(t, 3)
		startShop(t, c)
		closeConnectionsAtWork(t, c)
	})
	t.Run("artemis", func(t *testing.T) {
		c := cluster.Start(t, 3)
		startShop(t, c, "--spring.artemis.pool.enabled=true",
			"--spring.autoconfigure.exclude=org.springframework.boot.activemq.autoconfigure.ActiveMQAutoConfiguration",
			"--spring.artemis.broker-url=("+strings.ReplaceAll(c.URLs(), "amqp://", "tcp://")+")?ha=true&failoverAttempts=-1"+
				"&retryInterval=200&connectionTTL=5000&clientFailureCheckPeriod=1000&consumerWindowSize=0")
		closeConnectionsAtWork(t, c)
	})
}

// closeConnectionsAtWork sends batches of orders, and closes the listener's connection during each.
func closeConnectionsAtWork(t *testing.T, c *cluster.Cluster) {
	const batch, threads = 100, 8
	ctx, node, rounds := t.Context(), c.Leader(), testkit.ByNight(10, 30)
	session, err := c.Dial(c.URLs(), nil).OpenSession(ctx, nil)
	c.Check(err)
	orders, err := session.Sender(ctx, "orders")
	c.Check(err)
	for round := range rounds {
		var listener adminapi.Connection
		c.Await("each thread has a consumer", func() bool {
			var list struct{ Connections []adminapi.Connection }
			c.Check(adminapi.Call(ctx, node.Admin, http.MethodGet, "/api/v1/connections", nil, &list))
			listener = slices.MaxFunc(list.Connections,
				func(a, b adminapi.Connection) int { return a.Consumers - b.Consumers })
			return listener.Consumers == threads
		})
		for n := round * batch; n < (round+1)*batch; n++ {
			_, err := orders.SendAsync(ctx, &oncemq.Message{ID: fmt.Sprint("ID:order-", n), Value: strconv.Itoa(n)})
			c.Check(err)
		}
		c.Await("the threads are at work", func() bool {
			q, _, _ := node.Queue(ctx, "receipts") // a failure counts as no progress
			return int(q.Depth) > round*batch+threads
		})
		c.Check(adminapi.Call(ctx, node.Admin, http.MethodDelete, fmt.Sprint("/api/v1/connections/", listener.ID), nil,
			nil))
		node.AwaitDepth("orders", 0)
	}
	receipts, _, err := node.Queue(ctx, "receipts")
	c.Check(err)
	checkReceipts(t, c, rounds*batch, int(receipts.Depth))
	t.Logf("%d orders and %d receipts, with %d threads and %d closed connections",
		rounds*batch, receipts.Depth, threads, rounds)
}

// checkReceipts reads the stored receipts, and fails unless each order has one. Spring gives a receipt the JMSMessageID
// of its order as the correlation ID, which tells whether the sender or a listener has made a duplicate.
func checkReceipts(t *testing.T, c *cluster.Cluster, sent, stored int) {
	if stored != sent {
		t.Errorf("%d orders have %d receipts", sent, stored)
	}
	ctx := t.Context()
	session, err := c.Dial(c.URLs(), nil).OpenSession(ctx, nil)
	c.Check(err)
	receiver, err := session.NewReceiver(ctx, "receipts", &oncemq.ReceiverOptions{Prefetch: 1000})
	c.Check(err)
	messageIDs := map[any][]any{} // by order
	for n := range stored {
		d, err := receiver.Receive(ctx)
		c.Check(err)
		order := d.Message.Value
		if d.Message.CorrelationID == nil {
			t.Fatalf("a receipt of order %v has no correlation ID", order)
		}
		messageIDs[order] = append(messageIDs[order], d.Message.CorrelationID)
		if n%500 == 0 {
			c.Check(receiver.AcceptThrough(ctx, d))
		}
	}
	for n := range sent {
		switch ids := messageIDs[strconv.Itoa(n)]; {
		case len(ids) == 0:
			t.Fatalf("order %d has no receipt", n)
		case len(ids) > 1 && ids[0] == ids[1]:
			t.Errorf("order %d has several receipts for one message, as after a lost acknowledgement: %v", n, ids)
		case len(ids) > 1:
			t.Errorf("order %d was stored as several messages, as after a false rollback: %v", n, ids)
		}
	}
}
