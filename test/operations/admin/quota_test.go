package admin

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestQuotasHoldAndSurviveARestart(t *testing.T) {
	t.Parallel()
	c, ctx := cluster.Start(t, 1), limited(t)
	run(t, c, "user add alice --role admin --password-file -")
	run(t, c, "limit set alice queues=2 stored-bytes=1KiB")
	wantText(t, try(t, c.Nodes[0], "limit set alice queue=2"), `"queues"`)
	wantText(t, try(t, c.Nodes[0], "limit set alice send-rate=1MiB"), "isn't a limit")
	token := filepath.Join(t.TempDir(), "token")
	c.Check(os.WriteFile(token, []byte(run(t, c, "token add alice t")), 0o600))
	asAlice := func(line string) string { return try(t, c.Nodes[0], line+" --admin-token-file "+token) }

	client, s := openSession(t, c, 0, "alice", "a")
	q, large := newSender(t, s, "q"), oncemq.NewMessage(make([]byte, 600))
	asAlice("queue create second")
	c.Check(q.Send(ctx, large))

	const queues, bytes = "quota queues=2", "quota stored-bytes=1024"
	_, err := s.Sender(ctx, "third")
	wantText(t, err, queues)
	_, err = s.NewReceiver(ctx, "", &oncemq.ReceiverOptions{Temporary: true})
	wantText(t, err, queues)
	wantText(t, asAlice("topic create third"), queues)
	wantText(t, q.Send(ctx, large), bytes)
	wantText(t, asAlice("msg send q "+strings.Repeat("x", 600)), bytes)
	wantText(t, asAlice("msg copy q second"), bytes)
	tx, err := s.Begin(ctx)
	c.Check(err)
	c.Check(tx.Send(ctx, q, large))
	wantText(t, tx.Prepare(ctx, "x"), bytes)
	outcome, err := client.Outcome(ctx, tx.ID()) // needs a temporary queue and a stored reply
	c.Check(err)
	wantText(t, outcome, oncemq.RolledBack.String())

	before := usage(t, c, "alice")
	c.Nodes[0].Kill()
	c.Nodes[0].StartAndWait()
	if u := usage(t, c, "alice"); u.Queues != 2 || *u.StoredBytes < 600 || *u.StoredBytes != *before.StoredBytes {
		t.Errorf("after a restart alice has %d queues and %d bytes; before, %d and %d",
			u.Queues, *u.StoredBytes, before.Queues, *before.StoredBytes)
	}
	wantText(t, q.Send(ctx, large), bytes)
	run(t, c, "queue purge q --yes")
	c.Check(q.Send(ctx, large))
}

func TestThreeNodesServeQuotasAndListsAsOne(t *testing.T) {
	t.Parallel()
	c, ctx := cluster.Start(t, 3), limited(t)
	run(t, c, "user add alice --role client --password-file -")
	const rate, each = 100, 80
	run(t, c, fmt.Sprint("limit set alice send-rate=", rate))
	var sending sync.WaitGroup
	began := time.Now()
	for node := range 3 {
		_, s := openSession(t, c, node, "alice", fmt.Sprint("client", node+1))
		q := newSender(t, s, "q")
		sending.Go(func() {
			for range each {
				if err := q.Send(ctx, oncemq.NewText("m")); err != nil {
					t.Error(err)
				}
			}
			tx, err := s.Begin(ctx)
			if err == nil {
				err = tx.Send(ctx, q, oncemq.NewText("stays open"))
			}
			if err == nil {
				err = q.Send(ctx, oncemq.NewText("the node has read the transaction's message before this one"))
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	sending.Wait()
	// Three separate rates would need 0.8 s. Load can only make it slower.
	if took := time.Since(began); took < 1500*time.Millisecond {
		t.Errorf("%d messages at %d a second took only %v", 3*each, rate, took)
	}
	wantText(t, run(t, c, "msg count q"), fmt.Sprint(3*each+3))

	for node, list := range []string{"session ls", "link ls", "tx open"} {
		awaitOutput(t, c.Nodes[node], list+" -o json",
			`"client1"`, `"client2"`, `"client3"`, `"node":3`, `"unreachable":[]`)
	}
	if out := run(t, c, "link ls --local -o json"); strings.Contains(out, "client2") {
		t.Errorf("--local lists another node's client: %s", out)
	}
	c.Nodes[2].Kill()
	awaitOutput(t, c.Nodes[0], "session ls", "client2", "warning: the list is incomplete: node 3")
}

func TestRetryReturnsADeadLetterToItsOwnSubscription(t *testing.T) {
	t.Parallel()
	c, ctx := cluster.Start(t, 1), limited(t)
	run(t, c, "topic create t")
	subscribe := func(clientID string) *oncemq.Receiver { // both subscriptions have the same name
		_, s := openSession(t, c, 0, "", clientID)
		r, err := s.NewReceiver(ctx, "t", &oncemq.ReceiverOptions{
			Subscription: &oncemq.Subscription{Name: "audit", Durable: true},
		})
		c.Check(err)
		return r
	}
	next := func(r *oncemq.Receiver, want string) *oncemq.Delivery {
		t.Helper()
		d, err := r.Receive(ctx)
		c.Check(err)
		wantText(t, d.Message.Value, want)
		return d
	}
	healthy, failing := subscribe("healthy"), subscribe("failing")
	run(t, c, "msg send t first")
	c.Check(next(healthy, "first").Accept(ctx))
	c.Check(next(failing, "first").Reject(ctx, "not yet"))
	wantText(t, try(t, c.Nodes[0], "msg move DLQ.t t::audit"), "2 subscriptions named")
	wantText(t, run(t, c, "dlq retry DLQ.t"), "1 messages were moved back, 0 skipped")
	run(t, c, "msg send t second")
	next(failing, "first")
	next(healthy, "second")

	run(t, c, "policy set ring max-messages=1 when-full=ring")
	for _, line := range []string{"queue create ring", "queue create q", "msg send q a", "msg send q b"} {
		run(t, c, line)
	}
	for _, line := range []string{"msg move q ring", "msg copy q ring"} {
		wantText(t, try(t, c.Nodes[0], line), "queue ring may drop messages")
	}
	wantText(t, run(t, c, "msg copy q ring --limit 1"), "1 messages were copied")
	wantText(t, run(t, c, "msg move q ring --yes"), "1 messages were moved, 1 displaced")

	// An old dead letter would replace the newer message with its key.
	run(t, c, "policy set t last-value-key=k --yes")
	c.Check(next(failing, "second").Reject(ctx, "not yet"))
	wantText(t, try(t, c.Nodes[0], "dlq retry DLQ.t"), "topic t may drop messages")
	wantText(t, run(t, c, "dlq retry DLQ.t --yes"), "1 messages were moved back")
}
