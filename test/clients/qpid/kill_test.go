package qpid

import (
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// openWithMessages connects a program to a node, opens a transacted session "tx" and a plain session "plain",
// and sends two messages to the queue "in".
func openWithMessages(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) *remote {
	t.Helper()
	r := connected(t, proxyURI(broker, gateway))
	r.do("plain", "session", "auto")
	r.do("tx", "session", "transacted")
	for _, text := range []string{"m1", "m2"} {
		r.do("plain", "send", "in", text)
	}
	return r
}

// transfers receives the next message from "in" and sends a reply to "out", without committing.
func transfers(r *remote, text string, redelivered bool) {
	r.t.Helper()
	r.receives("tx", "in", text, redelivered)
	r.do("tx", "send", "out", "re-"+text)
}

// An open transaction that has work in it is rolled back when the gateway dies. Its sends never become visible,
// its messages are redelivered in order, and the session stays usable (S1 to S3).
//
// Row 102.
func TestGatewayKillRollsBackOpenTransaction(t *testing.T) {
	t.Parallel()
	withEachRole(t, func(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
		r := openWithMessages(t, broker, gateway)
		transfers(r, "m1", false)
		gateway.Kill()
		r.start("tx", "commit").rolledBack()
		r.receivesNothing("plain", "out")
		transfers(r, "m1", true)
		r.do("tx", "commit")
		r.receives("plain", "out", "re-m1", false)
		r.receivesNothing("plain", "out")
		transfers(r, "m2", true) // it may have been in flight to the dead gateway
		r.do("tx", "commit")
		r.receives("plain", "out", "re-m2", false)
		awaitEmpty(broker, gateway)
		r.closeIntact()
	})
}

// The application's own rollback after a failover succeeds (S2). Qpid JMS then drops the newly prefetched
// messages without telling the broker, because JmsMessageConsumer.suspendForRollback looks at the transaction
// from before the failover. Those messages are redelivered only when the consumer closes.
//
// Row 102.
func TestRollbackSucceedsAfterGatewayKill(t *testing.T) {
	t.Parallel()
	withEachRole(t, func(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
		r := openWithMessages(t, broker, gateway)
		transfers(r, "m1", false)
		gateway.Kill()
		r.await("restored", 1)
		r.do("tx", "rollback")
		r.receivesNothing("plain", "out")
		r.do("tx", "send", "out", "next")
		r.do("tx", "commit")
		r.receives("plain", "out", "next", false)
		r.closeIntact()

		r = connected(t, proxyURI(broker, broker.Others(gateway)[0]))
		r.do("plain", "session", "auto")
		r.receives("plain", "in", "m1", true)
		r.receives("plain", "in", "m2", true)
		r.receivesNothing("plain", "out")
		awaitEmpty(broker, gateway)
		r.closeIntact()
	})
}

// Row 102.
func TestOpenTransactionSurvivesLeaderKill(t *testing.T) {
	t.Parallel()
	broker := startCluster(t)
	leader := broker.Leader()
	r := openWithMessages(t, broker, broker.Others(leader)[0])
	transfers(r, "m1", false)
	leader.Kill()
	r.do("tx", "commit")
	transfers(r, "m2", false)
	r.do("tx", "commit")
	if r.happened("interrupted") > 0 {
		t.Error("the connection was lost although its own node kept running")
	}
	r.receives("plain", "out", "re-m1", false)
	r.receives("plain", "out", "re-m2", false)
	r.receivesNothing("plain", "out")
	r.closeIntact()
}

// Row 103.
func TestEmptyTransactionCommitsAfterGatewayKill(t *testing.T) {
	t.Parallel()
	withEachRole(t, func(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
		r := openWithMessages(t, broker, gateway)
		transfers(r, "m1", false)
		r.do("tx", "commit")
		gateway.Kill()
		r.await("restored", 1)
		r.do("tx", "commit")
		transfers(r, "m2", true)
		r.do("tx", "commit")
		r.receives("plain", "out", "re-m1", false)
		r.receives("plain", "out", "re-m2", false)
		awaitEmpty(broker, gateway)
		r.closeIntact()
	})
}

// The gateway is killed after a commit is replicated, while the reply is in flight. Qpid JMS reports a
// rollback, as it does for every lost reply, but the program learns the true outcome from the transaction's
// name (C4). The work takes effect once, and a second commit under that name changes nothing.
//
// Row 104.
func TestCommitWithLostReplyTakesEffectOnce(t *testing.T) {
	t.Parallel()
	withEachRole(t, func(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
		r := openWithMessages(t, broker, gateway)
		name := r.do("plain", "next")[0]
		transfers(r, "m1", false)
		r.do("tx", "send", "$oncemq.tx", name+"/2")
		proxy, other := gateway.Proxy, broker.Others(gateway)[0]
		proxy.Set(faultproxy.ToClient, faultproxy.Conditions{Stall: true})
		commit := r.start("tx", "commit")
		other.AwaitDepth("out", 1)
		if !commit.pending() {
			t.Fatal("the commit was answered although the proxy was stalled")
		}
		gateway.Kill()
		proxy.Cut() // discards the stalled bytes
		proxy.Set(faultproxy.ToClient, faultproxy.Conditions{})
		commit.rolledBack()
		if got := r.do("plain", "outcome", name); got[0] != "committed" {
			t.Fatalf("the outcome is %q", got)
		}
		other.AwaitDepth("in", 1)
		transfers(r, "m2", true)
		r.do("tx", "send", "$oncemq.tx", name+"/2")
		r.start("tx", "commit").rolledBack() // the name is already used
		r.receives("plain", "out", "re-m1", false)
		r.receivesNothing("plain", "out")
		if got := r.do("plain", "outcome", name); got[0] != "committed" {
			t.Fatalf("the outcome is %q", got)
		}
		transfers(r, "m2", true)
		r.do("tx", "commit")
		r.receives("plain", "out", "re-m2", false)
		awaitEmpty(broker, gateway)
		r.closeIntact()
	})
}

// When the gateway dies, a CLIENT_ACKNOWLEDGE session gets its unacknowledged messages again, in order and
// marked as redelivered. An acknowledge call after the failover sends nothing, and so does not prevent this.
// Messages that were acknowledged before do not return.
//
// Row 107.
func TestUnacknowledgedMessagesReturnAfterGatewayKill(t *testing.T) {
	t.Parallel()
	withEachRole(t, func(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
		r := openWithMessages(t, broker, gateway)
		r.do("client", "session", "client")
		r.do("plain", "send", "in", "m3")
		r.receives("client", "in", "m1", false)
		r.do("client", "acknowledge")
		other := broker.Others(gateway)[0]
		other.AwaitDepth("in", 2)
		r.receives("client", "in", "m2", false)
		r.receives("client", "in", "m3", false)
		gateway.Kill()
		r.await("restored", 1)
		r.do("client", "acknowledge")
		r.receives("client", "in", "m2", true)
		r.receives("client", "in", "m3", true)
		r.receivesNothing("client", "in")
		r.do("client", "acknowledge")
		awaitEmpty(broker, gateway)
		r.closeIntact()
	})
}

// Confirmed persistent messages survive a kill of the leader, and then of all nodes.
//
// Row 54.
func TestPersistentMessagesSurviveKillOfAllNodes(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := startCluster(t)
	gateway := broker.Leader()
	r := connected(t, proxyURI(broker, gateway))
	r.do("plain", "session", "auto")
	r.do("plain", "send", "in", "d1")
	r.do("plain", "send", "in", "d2")
	gateway.Kill()
	r.do("plain", "send", "in", "d3")
	broker.StopAll(syscall.SIGKILL)
	for _, n := range broker.Nodes {
		n.Start()
	}
	for _, text := range []string{"d1", "d2", "d3"} {
		r.receives("plain", "in", text, false)
	}
	r.receivesNothing("plain", "in")
	r.closeIntact()
}
