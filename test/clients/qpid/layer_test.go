package qpid

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// longIdleTimeout keeps a program on a node that is stalled or slow, so that only the test causes failovers.
const longIdleTimeout = "failover.nested.amqp.idleTimeout=120000"

// countConnections counts the connections that clients have made to all nodes.
func countConnections(broker *cluster.Cluster) (n int) {
	for _, node := range broker.Nodes {
		n += node.Proxy.Accepted()
	}
	return n
}

// TestLayerKeepsOrderAndFlagsUnderKills kills the node of a consumer that has the default prefetch. Rounds.java makes
// the checks, and varies what the application does next.
func TestLayerKeepsOrderAndFlagsUnderKills(t *testing.T) {
	t.Parallel()
	kills := testkit.Count(3, 6, 50)
	broker := startCluster(t)
	r := layered(t, proxyURI(broker, broker.Leader(), longIdleTimeout))
	r.await("established", 1)
	rollbacks := 0
	for i := range kills {
		victim := gatewayOf(broker, r)
		round := r.start("tx", "round", i)
		broker.Await("the program asks for the kill", func() bool { return r.happened("kill-now") > i || !round.pending() })
		victim.Kill()
		n, err := strconv.Atoi(round.ok()[0])
		if err != nil {
			t.Fatal(err)
		}
		rollbacks += n
		r.await("restored", i+1)
		victim.StartAndWait()
	}
	if n := r.happened("exception"); n > 0 {
		t.Errorf("the ExceptionListener was called %d times", n)
	}
	t.Logf("%d kills, %d failovers, %d messages, %d rollbacks: no wrong order, wrong flag or stall",
		kills, r.happened("restored"), kills*200, rollbacks)
	r.closeIntact()
}

// TestLayerFailsOver runs its cases one after the other on one cluster.
func TestLayerFailsOver(t *testing.T) {
	t.Parallel()
	broker := startCluster(t)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *cluster.Cluster, *cluster.Node)
	}{
		{"a commit needs no second connection", commitUsesOwnConnection},
		{"rollback reports a committed transaction", rollbackReportsCommit},
		{"a stopping node does not call the ExceptionListener", stopIsSilent},
		{"a failover replaces a connection that the cluster still has", failoverReplacesConnection},
		{"a commit leaves a frozen node", commitLeavesFrozenNode},
	} {
		if !t.Run(test.name, func(t *testing.T) { test.run(t, broker, broker.Follower(0)) }) {
			return
		}
	}
}

// loseReply starts a commit that sends the first message of a queue, and returns once it has taken effect. The node's
// answers are held back from then on.
func loseReply(broker *cluster.Cluster, r *remote, gateway *cluster.Node, queue string) *call {
	r.do("tx", "send", "warm-up", "token")
	r.do("tx", "commit")
	r.do("tx", "send", queue, "once")
	gateway.Proxy.Set(faultproxy.ToClient, faultproxy.Conditions{Stall: true})
	commit := r.start("tx", "commit")
	broker.Others(gateway)[0].AwaitDepth(queue, 1)
	return commit
}

func commitUsesOwnConnection(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
	before := countConnections(broker)
	r := layered(t, proxyURI(broker, gateway, longIdleTimeout))
	r.do("tx", "session", "transacted")
	commit := loseReply(broker, r, gateway, "own")
	gateway.Proxy.Cut()
	gateway.Proxy.Set(faultproxy.ToClient, faultproxy.Conditions{})
	commit.ok()
	if n := countConnections(broker) - before; n != 2 {
		t.Errorf("the program made %d connections, want the first and one for the failover", n)
	}
	r.closeIntact()
}

func rollbackReportsCommit(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
	r := layered(t, proxyURI(broker, gateway, longIdleTimeout))
	r.do("tx", "session", "transacted")
	r.do("tx", "receive", "committed", 0)
	r.do("tx", "send", "warm-up", "token")
	r.do("tx", "commit")
	r.do("main", "outcome-timeout", 300)
	commit := loseReply(broker, r, gateway, "committed")
	for _, n := range broker.Others(gateway) {
		n.Proxy.Refuse(true)
	}
	gateway.Proxy.Refuse(true) // last, or the client could reach another node in between
	commit.wait()
	if commit.class != "TransactionOutcomeUnknownException" || !strings.Contains(commit.message, "127.0.0.1") {
		t.Fatalf("got %s %q, want an unknown outcome that names the nodes and their errors", commit.class, commit.message)
	}
	gateway.Proxy.Set(faultproxy.ToClient, faultproxy.Conditions{})
	for _, n := range broker.Nodes {
		n.Proxy.Refuse(false)
	}
	r.do("main", "outcome-timeout", waitTimeout.Milliseconds())
	if got := r.start("tx", "rollback").wait(); got.class != "TransactionCommittedException" {
		t.Fatalf("rollback: got %q, want TransactionCommittedException", got.message)
	}
	// The consumer still works. The message may have been on its way to it when the connection was lost.
	if got := r.do("tx", "receive", "committed", waitTimeout.Milliseconds()/2); len(got) == 0 || got[0] != "once" {
		t.Fatalf("got %q after the rollback", got)
	}
	r.do("tx", "commit")
	r.closeIntact()
}

// stopIsSilent also runs plain Qpid JMS, to show that a stopping node does cause an exception there.
func stopIsSilent(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
	plain, layer := connected(t, proxyURI(broker, gateway)), layered(t, proxyURI(broker, gateway, longIdleTimeout))
	for _, r := range []*remote{plain, layer} {
		r.do("tx", "session", "transacted")
		r.do("tx", "send", "silent", "attaching")
	}
	gateway.Proxy.Set(faultproxy.ToServer, faultproxy.Conditions{Stall: true})
	for _, r := range []*remote{plain, layer} {
		r.do("tx", "send", "silent", "unanswered")
	}
	gateway.Stop(syscall.SIGTERM)
	gateway.Proxy.Set(faultproxy.ToServer, faultproxy.Conditions{})
	plain.await("exception", 1)
	for _, r := range []*remote{plain, layer} {
		r.await("restored", 1) // comes from the same thread as the ExceptionListener's calls, and after them
		r.start("tx", "commit").rolledBack()
		r.closeIntact()
	}
	if n := layer.happened("exception"); n > 0 {
		t.Errorf("the ExceptionListener was called %d times", n)
	}
	gateway.StartAndWait()
}

func failoverReplacesConnection(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
	r := layered(t, proxyURI(broker, gateway, "jms.clientID=replaced"))
	r.do("tx", "session", "transacted")
	r.do("tx", "send", "replaced", "m1")
	r.do("tx", "commit")
	r.receives("tx", "replaced", "m1", false)
	before := gateway.Proxy.Accepted()
	gateway.Proxy.SetBoth(faultproxy.Conditions{Stall: true, StallClose: true}) // the node keeps it for 40 s
	defer gateway.Proxy.SetBoth(faultproxy.Conditions{})
	r.await("restored", 1)
	if gateway.Proxy.Accepted() > before {
		t.Error("the other nodes refused the program, so it tried the silent node again")
	}
	r.start("tx", "commit").rolledBack()
	r.receives("tx", "replaced", "m1", true)
	r.do("tx", "commit")
	r.closeIntact()
}

// commitLeavesFrozenNode would fail with Qpid's defaults, which connect to the frozen node again.
func commitLeavesFrozenNode(t *testing.T, broker *cluster.Cluster, gateway *cluster.Node) {
	testkit.LongOnly(t) // it waits for the layer's time-outs
	// The list of nodes that the broker advertises makes Qpid JMS try the frozen node first.
	r := layered(t, "failover:(amqp://"+gateway.Proxy.Addr+")")
	r.do("tx", "session", "transacted")
	r.do("tx", "send", "frozen", "first")
	r.do("tx", "commit")
	r.do("tx", "send", "frozen", "second")
	before := gateway.Proxy.Accepted()
	gateway.Signal(syscall.SIGSTOP)
	defer gateway.Signal(syscall.SIGCONT)
	r.start("tx", "commit").rolledBack()
	if gateway.Proxy.Accepted() > before {
		t.Error("the program connected to the frozen node again")
	}
	r.do("tx", "send", "frozen", "second")
	r.do("tx", "commit")
	broker.Others(gateway)[0].AwaitDepth("frozen", 2)
	r.closeIntact()
}
