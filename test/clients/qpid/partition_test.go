package qpid

import (
	"context"
	"errors"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The gateway is killed after it has forwarded a commit, but before the leader has received it. The transaction
// is rolled back. It stays rolled back when the forwarded commit arrives late, and when the gateway restarts
// (C12).
//
// Row 105.
func TestUnreplicatedCommitStaysRolledBack(t *testing.T) {
	t.Parallel()
	const size = 20_000 // large enough to tell the commit from heartbeats
	broker := startPartitionable(t)
	leader := broker.Leader()
	gateway := broker.Follower(0)
	r := openWithMessages(t, broker, gateway)
	name := r.do("plain", "next")[0]
	r.receives("tx", "in", "m1", false)
	r.do("tx", "send", "out", "re-m1", size)
	r.do("tx", "send", "$oncemq.tx", name+"/2")

	proxy, link := gateway.Proxy, broker.PeerProxy(gateway, leader)
	proxy.Set(faultproxy.ToServer, faultproxy.Conditions{Stall: true})
	commit := r.start("tx", "commit")
	broker.Await("the program has sent something", func() bool { return proxy.Queued(faultproxy.ToServer) > 0 })
	link.Set(faultproxy.ToServer, faultproxy.Conditions{Stall: true})
	proxy.Set(faultproxy.ToServer, faultproxy.Conditions{})
	broker.Await("the gateway has forwarded the commit", func() bool { return link.Queued(faultproxy.ToServer) > size })
	gateway.Kill()
	commit.rolledBack()
	r.receives("tx", "in", "m1", true) // proves that the gateway's failure has been applied
	if got := r.do("plain", "outcome", name); got[0] != "rolled-back" {
		t.Fatalf("the outcome is %q", got)
	}
	if link.Queued(faultproxy.ToServer) <= size {
		t.Fatal("the forwarded commit was dropped, so it cannot arrive late")
	}
	link.Set(faultproxy.ToServer, faultproxy.Conditions{})
	broker.Await("the late commit has arrived", func() bool { return link.Queued(faultproxy.ToServer) == 0 })
	gateway.StartAndWait()
	if got := r.do("plain", "outcome", name); got[0] != "rolled-back" {
		t.Fatalf("the outcome is %q", got)
	}
	r.receivesNothing("plain", "out")
	r.do("tx", "send", "out", "re-m1")
	r.do("tx", "commit")
	r.receives("plain", "out", "re-m1", false)
	transfers(r, "m2", true)
	r.do("tx", "commit")
	r.receives("plain", "out", "re-m2", false)
	awaitEmpty(broker, gateway)
	r.closeIntact()
}

// knownLeader returns the ID of the leader as n knows it, or 0.
func knownLeader(n *cluster.Node) uint64 {
	st, err := n.Status(context.Background())
	if err != nil {
		return 0
	}
	return st.Leader
}

// plainClient is a go-amqp connection to one node. Unlike Qpid JMS, it neither fails over nor resends.
type plainClient struct {
	t        *testing.T
	sender   *amqp.Sender
	receiver *amqp.Receiver
	message  *amqp.Message // received but not settled
}

// newPlainClient opens a sender to the queue "late", and receives one message from the queue "acks".
func newPlainClient(t *testing.T, addr string) *plainClient {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	conn, err := amqp.Dial(ctx, "amqp://"+addr, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &plainClient{t: t}
	if c.sender, err = session.NewSender(ctx, "late", nil); err != nil {
		t.Fatal(err)
	}
	if c.receiver, err = session.NewReceiver(ctx, "acks", nil); err != nil {
		t.Fatal(err)
	}
	if c.message, err = c.receiver.Receive(ctx, nil); err != nil {
		t.Fatal(err)
	}
	return c
}

// wantForcedClose acknowledges and sends. The only answer must be a Close with amqp:connection:forced.
func (c *plainClient) wantForcedClose() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	if err := c.receiver.AcceptMessage(ctx, c.message); err != nil {
		c.t.Fatalf("acknowledging: %v", err)
	}
	err := c.sender.Send(ctx, amqp.NewMessage([]byte("late")), nil)
	if e := (*amqp.ConnError)(nil); !errors.As(err, &e) || e.RemoteErr == nil ||
		e.RemoteErr.Condition != amqp.ErrCondConnectionForced {
		c.t.Fatalf("a send to a leader that is cut off ended with %v, want Close(%s)", err, amqp.ErrCondConnectionForced)
	}
}

// A leader that is cut off from its peers, but not from its clients, accepts, settles and commits nothing. It
// closes whole connections rather than links, so that the clients fail over. Its messages are delivered to
// others, and the requests that it received change nothing when it rejoins.
//
// Row 110.
func TestIsolatedLeaderIsFenced(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	broker := startPartitionable(t)
	old := broker.Leader()
	r := openWithMessages(t, broker, old)
	r.do("plain", "send", "acks", "a1")
	plain := newPlainClient(t, old.Proxy.Addr)
	r.do("sync", "session", "auto")
	transfers(r, "m1", false)
	rejoin := broker.Isolate(old)
	commit, send := r.start("tx", "commit"), r.start("sync", "send", "sync", "s1")
	plain.wantForcedClose()
	broker.Await("another node is the leader",
		func() bool { l := knownLeader(broker.Others(old)[0]); return l != 0 && l != uint64(old.ID) })
	commit.rolledBack()
	send.ok() // it was resent to another node
	r.do("client", "session", "client")
	r.receives("client", "acks", "a1", true) // proves that the end of the old leader's connections has been applied
	transfers(r, "m1", true)
	rejoin()
	broker.Await("the old leader follows", func() bool { l := knownLeader(old); return l != 0 && l != uint64(old.ID) })
	old.WaitReady()
	old.AwaitDepth("sync", 1)
	old.AwaitDepth("acks", 1)
	for _, queue := range []string{"late", "out"} {
		r.receivesNothing("plain", queue)
	}
	r.do("client", "acknowledge")
	r.do("tx", "commit")
	r.receives("plain", "sync", "s1", false)
	r.receivesNothing("plain", "sync")
	r.receives("plain", "out", "re-m1", false)
	transfers(r, "m2", true)
	r.do("tx", "commit")
	r.receives("plain", "out", "re-m2", false)
	old.AwaitDepth("acks", 0)
	old.AwaitDepth("late", 0)
	awaitEmpty(broker, old)
	r.closeIntact()
}
