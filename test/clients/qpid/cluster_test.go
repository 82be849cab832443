package qpid

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// startCluster starts three nodes, each with a proxy for its clients.
func startCluster(t *testing.T) *cluster.Cluster {
	t.Helper()
	return cluster.Start(t, 3).WithClientProxies()
}

// startPartitionable is like startCluster, with proxies between the nodes too.
func startPartitionable(t *testing.T) *cluster.Cluster {
	t.Helper()
	return cluster.StartWithPeerProxies(t, localcluster.Config{Dir: t.TempDir(), Nodes: 3}).WithClientProxies()
}

// proxyURI returns a failover URI that starts at gateway. It ignores the addresses that the nodes advertise, so that
// the program always goes through the proxies.
func proxyURI(broker *cluster.Cluster, gateway *cluster.Node, options ...string) string {
	options = append(options, "failover.amqpOpenServerListAction=IGNORE")
	return "failover:(" + broker.ProxyURLs(gateway.ID-1) + ")?" + strings.Join(options, "&")
}

// awaitEmpty waits until a node other than gateway reports that the queues "in" and "out" are empty.
func awaitEmpty(broker *cluster.Cluster, gateway *cluster.Node) {
	for _, queue := range []string{"in", "out"} {
		broker.Others(gateway)[0].AwaitDepth(queue, 0)
	}
}

// withEachRole runs a test with the leader as the gateway, and in the long form also with a follower. The test must
// kill the gateway and leave the queues empty.
func withEachRole(t *testing.T, test func(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node)) {
	t.Helper()
	broker := startCluster(t)
	leader := broker.Leader()
	passed := t.Run("the gateway is the leader", func(t *testing.T) { test(t, broker, leader) })
	if !passed || !testkit.Long() {
		return
	}
	leader.StartAndWait()
	follower := broker.Follower(0)
	t.Run("the gateway is a follower", func(t *testing.T) { test(t, broker, follower) })
}
