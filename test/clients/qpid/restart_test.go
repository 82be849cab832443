package qpid

import (
	"context"
	"net/http"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// All nodes restart in turn under load. The only errors are rollbacks, and those are true. Every consumer
// continues after each restart, and committed messages are stored once and in order.
//
// Row 111.
func TestTransactionsContinueThroughRollingRestart(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := startCluster(t)
	l := startLoad(t, broker, broker.Nodes[0], broker.Nodes[1])
	l.awaitProgress(broker, 10)
	for _, n := range broker.Nodes {
		n.Stop(syscall.SIGTERM)
		l.awaitProgress(broker, 5)
		n.StartAndWait()
		l.awaitProgress(broker, 5)
	}
	if l.from.happened("restored") == 0 || l.to.happened("restored") == 0 {
		t.Error("a program never failed over, so nothing was tested")
	}
	l.check()
}

// Leadership moves from node to node under load. No link is lost and no transaction is rolled back.
//
// Row 113.
func TestLeaderTransferDisturbsNoClient(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := startCluster(t)
	l := startLoad(t, broker, broker.Nodes[0], broker.Nodes[1])
	l.awaitProgress(broker, 10)
	leader := broker.Leader()
	for range 2 * len(broker.Nodes) {
		leader = broker.Nodes[leader.ID%len(broker.Nodes)]
		moveLeader(t, broker, leader)
		l.awaitProgress(broker, 5)
	}
	for _, r := range []*remote{l.from, l.to} {
		if r.happened("interrupted") > 0 || r.happened("exception") > 0 {
			t.Error("a connection or a send was lost")
		}
	}
	if n := l.rolledBack.Load(); n > 0 {
		t.Errorf("%d transactions were rolled back", n)
	}
	l.check()
}

// moveLeader transfers leadership to a node. The transfer is refused until that node has caught up.
func moveLeader(t *testing.T, broker *cluster.Cluster, to *cluster.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	broker.Await("the leader has moved", func() bool {
		_ = adminapi.Call(ctx, to.Admin, http.MethodPost, "/api/v1/cluster/transfer", map[string]int{"to": to.ID}, nil)
		return knownLeader(to) == uint64(to.ID)
	})
}

// A node without a majority refuses clients only temporarily. A program that was connected before and a new one
// both keep retrying, and continue with their links once the other nodes run.
//
// Row 112.
func TestStartingNodeRefusesClientsOnlyTemporarily(t *testing.T) {
	t.Parallel()
	broker := startCluster(t)
	gateway := broker.Nodes[0]
	uri := proxyURI(broker, gateway, "failover.maxReconnectDelay=50")
	r := openWithMessages(t, broker, gateway)
	existing := connected(t, uri)
	existing.do("plain", "session", "auto")
	existing.receives("plain", "in", "m1", false)
	broker.Others(gateway)[0].AwaitDepth("in", 1) // otherwise the kill could lose the acknowledgement
	broker.StopAll(syscall.SIGKILL)
	fresh := newRemote(t)
	before := gateway.Proxy.Accepted()
	gateway.Start()
	connect := fresh.start("main", "connect", uri)
	broker.Await("the starting node has been tried 20 times", func() bool { return gateway.Proxy.Accepted() >= before+20 })
	if !connect.pending() {
		t.Fatalf("connecting to a starting node ended with %q", connect.message)
	}
	for _, n := range broker.Nodes[1:] {
		n.Start()
	}
	connect.ok()
	fresh.do("plain", "session", "auto")
	fresh.do("plain", "send", "in", "m3")
	for i, text := range []string{"m2", "m3"} {
		existing.receives("plain", "in", text, i == 0)
	}
	existing.receivesNothing("plain", "in")
	for _, p := range []*remote{r, existing, fresh} {
		p.closeIntact()
	}
}
