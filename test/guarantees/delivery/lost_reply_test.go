package delivery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// lostReply is a client that connects through proxies, which cut its commits. Each transaction moves one
// numbered message from an input queue to an output queue.
type lostReply struct {
	t       *testing.T
	cluster *cluster.Cluster
	client  *oncemq.Client
	session *oncemq.Session
	in      *oncemq.Receiver
	out     *oncemq.Sender
	feed    *oncemq.Sender

	number               int
	committed, rolled    map[string]bool
	maxRequest, maxReply int // the most bytes that one commit sent and received
}

func newLostReply(t *testing.T) *lostReply {
	t.Helper()
	s := &lostReply{
		t: t, cluster: cluster.Start(t, 3).WithClientProxies(),
		committed: make(map[string]bool), rolled: make(map[string]bool),
	}
	ctx := t.Context()
	s.client = s.cluster.Dial(s.cluster.ProxyURLs(0), &oncemq.Config{Failover: oncemq.Failover{IgnoreServerList: true}})
	s.session = must(s.client.OpenSession(ctx, nil))
	s.in = must(s.session.NewReceiver(ctx, "lost.in", nil))
	s.out = must(s.session.NewSender(ctx, "lost.out", nil))

	direct := s.cluster.Dial(s.cluster.URLs(), nil)
	feeding := must(direct.OpenSession(ctx, nil))
	s.feed = must(feeding.NewSender(ctx, "lost.in", nil))
	return s
}

// commit runs one transaction. During the commit, the proxy passes n bytes in direction dir, calls act with its
// node, and cuts the connection. commit reports whether the cut happened.
func (s *lostReply) commit(dir faultproxy.Direction, n int, act func(node *cluster.Node)) (cut bool) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Patience)
	defer cancel()
	s.number++
	body := fmt.Sprintf("%d", s.number)
	if err := s.feed.Send(ctx, oncemq.NewMessage([]byte(body))); err != nil {
		s.t.Fatalf("feeding %s: %v", body, err)
	}
	tx := must(s.session.Begin(ctx))
	d := must(s.in.Receive(ctx))
	if err := tx.Send(ctx, s.out, oncemq.NewMessage(d.Message.Data)); err != nil {
		s.t.Fatalf("tx.Send: %v", err)
	}
	if err := tx.Accept(d); err != nil {
		s.t.Fatalf("tx.Accept: %v", err)
	}
	var once sync.Once // act kills only one node, so that a majority remains
	for _, node := range s.cluster.Nodes {
		node.Proxy.Arm(dir, n, func() {
			if act != nil {
				once.Do(func() { act(node) })
			}
		})
	}
	start := time.Now()
	err := tx.Commit(ctx)
	took := time.Since(start)
	for _, node := range s.cluster.Nodes {
		armed, request, reply := node.Proxy.Disarm()
		cut = cut || !armed
		s.maxRequest, s.maxReply = max(s.maxRequest, request), max(s.maxReply, reply)
	}
	switch key := string(d.Message.Data); {
	case s.committed[key]:
		s.t.Fatalf("message %s was redelivered although its transaction was committed", key)
	case err == nil:
		s.committed[key] = true
	case errors.Is(err, oncemq.ErrRolledBack):
		s.rolled[key] = true
	default:
		s.t.Fatalf("cut after %d bytes: commit %s ended with %v after %v, although a majority was running",
			n, tx.ID(), err, took)
	}
	return cut
}

// verify checks that the output queue holds exactly the messages whose commits succeeded.
func (s *lostReply) verify() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Patience)
	defer cancel()
	reader := s.cluster.Dial(s.cluster.URLs(), nil)
	session := must(reader.OpenSession(ctx, nil))
	out := must(session.NewReceiver(ctx, "lost.out", nil))
	found := make(map[string]int)
	for range len(s.committed) {
		d, err := out.Receive(ctx)
		if err != nil {
			s.t.Fatalf("reading lost.out: %d of %d committed ones are there: %v", len(found), len(s.committed), err)
		}
		found[string(d.Message.Data)]++
		if err := d.Accept(ctx); err != nil {
			s.t.Fatal(err)
		}
	}
	if left := depth(s.t, s.cluster, "lost.out"); left != 0 {
		s.t.Errorf("lost.out holds %d messages more than were committed", left)
	}
	for key, n := range found {
		if n != 1 || !s.committed[key] {
			s.t.Errorf("message %s was found %d times, committed %v, rolled back %v", key, n, s.committed[key], s.rolled[key])
		}
	}
	for key := range s.committed {
		if found[key] != 1 {
			s.t.Errorf("message %s was committed and found %d times", key, found[key])
		}
	}
	s.t.Logf("%d committed, %d rolled back; a commit takes up to %d bytes to the server and %d back", len(s.committed),
		len(s.rolled), s.maxRequest, s.maxReply)
}

// The connection is cut after each byte of a commit, in both directions. The client must learn the true outcome
// every time (C4). The fast form takes every eleventh byte.
func TestLostReplyAtEachByte(t *testing.T) {
	t.Parallel()
	for name, dir := range map[string]faultproxy.Direction{"request": faultproxy.ToServer, "reply": faultproxy.ToClient} {
		t.Run(name, func(t *testing.T) {
			s := newLostReply(t)
			s.commit(dir, 1<<30, nil) // measures an uncut commit
			for n, whole := 0, 0; whole < 3; n += testkit.ByForm(11, 1) {
				if n > 4000 {
					t.Fatal("a commit takes more than 4,000 bytes")
				}
				if s.commit(dir, n, nil) {
					whole = 0
				} else {
					whole++ // the exchange is shorter than n bytes
				}
			}
			s.verify()
		})
	}
}

// The client's node is killed at byte offsets spread over a commit.
//
// Row 87.
func TestNodeKilledDuringCommitLeavesNoDoubt(t *testing.T) {
	t.Parallel()
	kills := testkit.Count(2, 12, 200)
	s := newLostReply(t)
	s.commit(faultproxy.ToServer, 1<<30, nil)
	requestSpan, replySpan := max(s.maxRequest, 20), max(s.maxReply, 20)
	killed := 0
	// Heartbeats lengthen the measured commit on a slow machine, so many offsets can lie past the end of the others.
	for i := 0; killed < kills && i < 100*kills; i++ {
		dir, span := faultproxy.ToClient, replySpan
		if i%2 == 0 {
			dir, span = faultproxy.ToServer, requestSpan
		}
		var victim *cluster.Node
		s.commit(dir, (i*37)%span, func(node *cluster.Node) {
			victim = node
			node.Kill()
		})
		if victim != nil {
			killed++
			victim.StartAndWait()
		}
	}
	if killed < kills {
		t.Errorf("only %d of %d kills came", killed, kills)
	}
	s.verify()
}
