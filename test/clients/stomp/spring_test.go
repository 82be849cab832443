package stomp

import (
	"net"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

func TestSpringRelayLeavesNoQueueBehind(t *testing.T) {
	testkit.LongOnly(t)
	c := cluster.Start(t, 3)
	node := c.Leader()
	web := startRelay(t, c, node)
	awaitQueues := func(want int) {
		t.Helper()
		c.Await("only the connected browsers have queues", func() bool {
			list, _, err := cluster.Run(t, "", "queue", "list", "--admin", c.Others(node)[0].Admin)
			return err == nil && strings.Count(list, "replies-user") == want && !strings.Contains(list, "unread-user")
		})
	}
	var browsers [3]*clients.Program
	for i := range browsers {
		browsers[i] = clients.StartCommand(t, stomp.Node(t, "browser.js", web))
		browsers[i].Expect("reply hello")
	}
	awaitQueues(3)
	browsers[0].Wait()
	awaitQueues(2)
	browsers[1].Kill()
	awaitQueues(1)
	node.Kill()
	awaitQueues(0)
	node.StartAndWait()
}

// startRelay starts the Spring application against one node, and returns its address for browsers.
func startRelay(t *testing.T, c *cluster.Cluster, node *cluster.Node) string {
	web := must(localcluster.FreeAddrs(1))[0]
	host, port, err := net.SplitHostPort(web)
	c.Check(err)
	clients.Start(t, "relay-4.2.0", "-Dbroker=tcp://"+node.AMQP, "Relay", "--server.address="+host, "--server.port="+port).
		Expect("available true")
	c.Await("the application listens", func() bool {
		conn, err := net.Dial("tcp", web)
		return err == nil && conn.Close() == nil
	})
	return web
}
