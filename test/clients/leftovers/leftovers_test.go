package leftovers

import (
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// broker is a single node that also listens for WebSockets.
type broker struct {
	*cluster.Cluster
	t         testing.TB
	webSocket string
}

func startBroker(t testing.TB) *broker {
	addrs, err := localcluster.FreeAddrs(1)
	testkit.Must(t, err)
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Wrap: func(int) []string {
		return []string{"env", "ONCEMQ_LISTEN_WS=" + addrs[0]}
	}})
	return &broker{Cluster: c, t: t, webSocket: "ws://" + addrs[0]}
}

// cli runs a command, and decodes its answer into v.
func (b *broker) cli(v any, args ...string) {
	b.t.Helper()
	b.Check(json.Unmarshal([]byte(cluster.CLI(b.t, b.Nodes[0].Admin, "", append(args, "-o", "json")...)), v))
}

// leftovers returns the list once the last connection has ended, because a session is a leftover only from then on.
func (b *broker) leftovers() []adminapi.Leftovers {
	b.t.Helper()
	b.Await("the connections have ended", func() bool {
		var list struct{ Connections []adminapi.Connection }
		b.cli(&list, "conn", "ls")
		return len(list.Connections) == 0
	})
	var list struct{ Leftovers []adminapi.Leftovers }
	b.cli(&list, "leftover", "ls")
	return list.Leftovers
}

func (b *broker) run(cmd *exec.Cmd) string {
	b.t.Helper()
	cmd.Stderr = b.t.Output()
	out, err := cmd.Output()
	b.Check(err)
	return strings.TrimSpace(string(out))
}

// A client returns a function that stores one message in the queue "out" on each of count connections. how is "send" or
// "transact", or another function of its program. The function may run on any goroutine.
type client func(b *broker, how string, count int) func() error

var clients = map[string]client{
	"Go": func(b *broker, how string, count int) func() error {
		return func() (err error) {
			for i := 0; i < count && err == nil; i++ {
				err = connectWithGo(b.t.Context(), b.URLs(), how)
			}
			return err
		}
	},
	"Python": func(b *broker, how string, count int) func() error {
		return b.program(cluster.Python(b.t, "-B", "connections.py", how, b.URLs(), strconv.Itoa(count)))
	},
	"JMS": func(b *broker, how string, count int) func() error {
		uri := jms.FailoverURI(b.Cluster) + "?failover.nested.amqp.idleTimeout=120000"
		return b.program(stomp.Command("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", jms.Classpath(b.t),
			"Connections.java", how, uri, strconv.Itoa(count)))
	},
	"JavaScript": func(b *broker, how string, count int) func() error {
		return b.program(stomp.Node(b.t, "connections.js", how, b.webSocket, strconv.Itoa(count)))
	},
}

func (b *broker) program(cmd *exec.Cmd) func() error {
	cmd.Stderr = b.t.Output()
	return cmd.Run
}

func connectWithGo(ctx context.Context, url, how string) (err error) {
	c, err := oncemq.Dial(ctx, url, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(ctx)) }()
	session, err := c.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	out, err := session.NewSender(ctx, "out", nil)
	if err != nil {
		return err
	}
	if how == "send" {
		return out.Send(ctx, oncemq.NewText("m"))
	}
	return session.InTx(ctx, func(tx *oncemq.Tx) error { return tx.Send(ctx, out, oncemq.NewText("m")) })
}

func TestCleanConnectionsLeaveNothing(t *testing.T) {
	t.Parallel()
	connections := testkit.Count(3, 20, 500)
	for _, c := range []struct {
		client, how string
		fast        bool // the fast form has the others in interop and in python/tests
	}{
		{"Go", "transact", true},
		{"Python", "send", true},
		{"Python", "send_async", false},
		{"Python", "consume", false},
		{"JMS", "send", false},
		{"JMS", "transact", false},
		{"JavaScript", "consume", true},
	} {
		t.Run(c.client+" "+c.how, func(t *testing.T) {
			if !c.fast {
				testkit.LongOnly(t)
			}
			t.Parallel()
			b := startBroker(t)
			b.Check(clients[c.client](b, c.how, connections)())
			b.Nodes[0].AwaitDepth("out", connections)
			if left := b.leftovers(); len(left) > 0 {
				t.Errorf("%d connections have left %+v", connections, left)
			}
		})
	}
}

func TestOperatorRemovesWhatACrashedClientHasLeft(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	id := b.run(cluster.Python(t, "-B", "connections.py", "crash", b.URLs(), "1"))
	left := b.leftovers()
	if len(left) != 1 || left[0].Tokens != 1 || left[0].Bytes == 0 {
		t.Fatalf("the leftovers are %+v, want one token", left)
	}
	for _, step := range []struct {
		idle, state string
		removed     uint64
	}{{"1h", "committed", 0}, {"0s", "expired", 1}} {
		var result adminapi.RemovedLeftovers
		b.cli(&result, "leftover", "rm", left[0].User, "--idle", step.idle)
		var outcome adminapi.Outcome
		b.cli(&outcome, "tx", "show", id)
		if result.Removed != step.removed || outcome.State != step.state {
			t.Errorf("--idle %s removed %d, and the transaction is %s; want %+v", step.idle, result.Removed, outcome.State, step)
		}
	}
	if left := b.leftovers(); len(left) > 0 {
		t.Errorf("still there: %+v", left)
	}
}
