package test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/test/cluster"
)

// operatedCluster is a cluster that a test uses through the command line and the Go client.
type operatedCluster struct {
	*cluster.Cluster
	t   *testing.T
	ctx context.Context
}

func startOperated(t *testing.T, nodes int) *operatedCluster {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	return &operatedCluster{cluster.Start(t, nodes), t, ctx}
}

// try runs a command against a node, counted from 0, and returns its output with its standard error.
func (c *operatedCluster) try(node int, stdin, line string) string {
	cmd := exec.CommandContext(c.ctx, cluster.Binary(c.t), append(strings.Fields(line), "--admin", c.Nodes[node].Admin)...)
	cmd.Env, cmd.Stdin = append(os.Environ(), "XDG_CONFIG_HOME="+c.t.TempDir()), strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%s (%v)", out, err)
	}
	return string(out)
}

// run requires that a command succeeds on the first node.
func (c *operatedCluster) run(line string) string {
	c.t.Helper()
	out := c.try(0, "secret-password\n", line)
	if strings.Contains(out, "(exit status") {
		c.t.Fatalf("oncemq %s: %s", line, out)
	}
	return out
}

func (c *operatedCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// mentions requires that an output or an error contains a text.
func (c *operatedCluster) mentions(got any, text string) {
	c.t.Helper()
	if !strings.Contains(fmt.Sprint(got), text) {
		c.t.Errorf("got %v, want %q", got, text)
	}
}

// session connects to one node. user is empty for an anonymous client.
func (c *operatedCluster) session(node int, user, clientID string) (*oncemq.Client, *oncemq.Session) {
	c.t.Helper()
	cfg := &oncemq.Config{ClientID: clientID}
	if user != "" {
		cfg.Credentials = oncemq.Credentials{User: user, Password: "secret-password"}
	}
	client, err := oncemq.Dial(c.ctx, "amqp://"+c.Nodes[node].AMQP, cfg)
	c.check(err)
	c.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(c.ctx, time.Second) // its node may be gone
		defer cancel()
		_ = client.Close(ctx)
	})
	s, err := client.OpenSession(c.ctx, nil)
	c.check(err)
	return client, s
}

func (c *operatedCluster) sender(s *oncemq.Session, address string) *oncemq.Sender {
	c.t.Helper()
	out, err := s.Sender(c.ctx, address)
	c.check(err)
	return out
}

func (c *operatedCluster) usage(node int, user string) admin.Usage {
	c.t.Helper()
	var list struct{ Users []admin.User }
	c.check(json.Unmarshal([]byte(c.try(node, "", "limit ls -o json ^"+user+"$")), &list))
	return list.Users[0].Usage
}

func TestQuotasHoldAndSurviveARestart(t *testing.T) {
	t.Parallel()
	c := startOperated(t, 1)
	c.run("user add alice --role admin --password-file -")
	c.run("limit set alice queues=2 stored-bytes=1KiB")
	c.mentions(c.try(0, "", "limit set alice queue=2"), `"queues"`)
	c.mentions(c.try(0, "", "limit set alice send-rate=1MiB"), "isn't a limit")
	token := filepath.Join(t.TempDir(), "token")
	c.check(os.WriteFile(token, []byte(c.run("token add alice t")), 0o600))
	asAlice := func(line string) string { return c.try(0, "", line+" --admin-token-file "+token) }

	client, s := c.session(0, "alice", "a")
	q, large := c.sender(s, "q"), oncemq.NewMessage(make([]byte, 600))
	asAlice("queue create second")
	c.check(q.Send(c.ctx, large))

	const queues, bytes = "quota queues=2", "quota stored-bytes=1024"
	_, err := s.Sender(c.ctx, "third")
	c.mentions(err, queues)
	_, err = s.NewReceiver(c.ctx, "", &oncemq.ReceiverOptions{Temporary: true})
	c.mentions(err, queues)
	c.mentions(asAlice("topic create third"), queues)
	c.mentions(q.Send(c.ctx, large), bytes)
	c.mentions(asAlice("msg send q "+strings.Repeat("x", 600)), bytes)
	c.mentions(asAlice("msg copy q second"), bytes)
	tx, err := s.Begin(c.ctx)
	c.check(err)
	c.check(tx.Send(c.ctx, q, large))
	c.mentions(tx.Prepare(c.ctx, "x"), bytes)
	outcome, err := client.Outcome(c.ctx, tx.ID()) // needs a temporary queue and a stored reply
	c.check(err)
	c.mentions(outcome, oncemq.RolledBack.String())

	before := c.usage(0, "alice")
	c.Nodes[0].Kill()
	c.Nodes[0].Start()
	c.Nodes[0].WaitReady()
	if u := c.usage(0, "alice"); u.Queues != 2 || *u.StoredBytes < 600 || *u.StoredBytes != *before.StoredBytes {
		t.Errorf("after a restart alice has %d queues and %d bytes; before, %d and %d",
			u.Queues, *u.StoredBytes, before.Queues, *before.StoredBytes)
	}
	c.mentions(q.Send(c.ctx, large), bytes)
	c.run("queue purge q")
	c.check(q.Send(c.ctx, large))
}

func TestThreeNodesServeQuotasAndListsAsOne(t *testing.T) {
	t.Parallel()
	c := startOperated(t, 3)
	c.run("user add alice --role client --password-file -")
	const rate, each = 100, 80
	c.run(fmt.Sprint("limit set alice send-rate=", rate))
	var sending sync.WaitGroup
	began := time.Now()
	for node := range 3 {
		_, s := c.session(node, "alice", fmt.Sprint("client", node+1))
		q := c.sender(s, "q")
		sending.Go(func() {
			for range each {
				if err := q.Send(c.ctx, oncemq.NewText("m")); err != nil {
					t.Error(err)
				}
			}
			tx, err := s.Begin(c.ctx)
			if err == nil {
				err = tx.Send(c.ctx, q, oncemq.NewText("stays open"))
			}
			if err == nil {
				err = q.Send(c.ctx, oncemq.NewText("the node has read the transaction's message before this one"))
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
	c.mentions(c.run("msg count q"), fmt.Sprint(3*each+3))

	for node, list := range []string{"session ls", "link ls", "tx open"} {
		out := c.try(node, "", list+" -o json")
		for _, want := range []string{`"client1"`, `"client2"`, `"client3"`, `"node":3`, `"unreachable":[]`} {
			c.mentions(out, want)
		}
	}
	if out := c.run("link ls --local -o json"); strings.Contains(out, "client2") {
		t.Errorf("--local lists another node's client: %s", out)
	}
	c.Nodes[2].Kill()
	out := c.run("session ls")
	c.mentions(out, "client2")
	c.mentions(out, "warning: the list is incomplete: node 3")
}

func TestRetryReturnsADeadLetterToItsOwnSubscription(t *testing.T) {
	t.Parallel()
	c := startOperated(t, 1)
	c.run("topic create t")
	subscribe := func(clientID string) *oncemq.Receiver { // the two have the same name
		_, s := c.session(0, "", clientID)
		r, err := s.NewReceiver(c.ctx, "t", &oncemq.ReceiverOptions{
			Subscription: &oncemq.Subscription{Name: "audit", Durable: true},
		})
		c.check(err)
		return r
	}
	next := func(r *oncemq.Receiver, want string) *oncemq.Delivery {
		t.Helper()
		d, err := r.Receive(c.ctx)
		c.check(err)
		c.mentions(d.Message.Value, want)
		return d
	}
	healthy, failing := subscribe("healthy"), subscribe("failing")
	c.run("msg send t first")
	c.check(next(healthy, "first").Accept(c.ctx))
	c.check(next(failing, "first").Reject(c.ctx, "not yet"))
	c.mentions(c.try(0, "", "msg move DLQ.t t::audit"), "2 subscriptions named")
	c.mentions(c.run("dlq retry DLQ.t"), "1 messages were moved back, 0 skipped")
	c.run("msg send t second")
	next(failing, "first")
	next(healthy, "second")

	c.run("policy set ring max-messages=1 when-full=ring")
	for _, line := range []string{"queue create ring", "queue create q", "msg send q a", "msg send q b"} {
		c.run(line)
	}
	c.mentions(c.run("msg move q ring"), "1 messages were moved, 1 displaced")
}
