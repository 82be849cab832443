package leftovers

import (
	"encoding/json"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/jms"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// broker is a single node that also listens for WebSockets.
type broker struct {
	*cluster.Cluster
	t         *testing.T
	webSocket string
}

func startBroker(t *testing.T) *broker {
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
func (b *broker) leftovers() []admin.Leftovers {
	b.t.Helper()
	b.Await("the connections have ended", func() bool {
		var list struct{ Connections []admin.Connection }
		b.cli(&list, "conn", "ls")
		return len(list.Connections) == 0
	})
	var list struct{ Leftovers []admin.Leftovers }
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

// Each client commits one message to the queue "out" on each of its connections.
func TestCleanConnectionsLeaveNothing(t *testing.T) {
	t.Parallel()
	connections := testkit.ByForm(3, 500)
	count := strconv.Itoa(connections)
	python := func(how string) func(*broker) {
		return func(b *broker) { b.run(cluster.Python(b.t, "-B", "connections.py", how, b.URLs(), count)) }
	}
	for name, connect := range map[string]func(*broker){
		"Go": func(b *broker) {
			for range connections {
				commitWithGo(b)
			}
		},
		"Python":         python("send"),
		"Python asyncio": python("send_async"),
		"Python worker":  python("consume"),
		"JMS": func(b *broker) {
			uri := jms.FailoverURI(b.Cluster) + "?failover.nested.amqp.idleTimeout=120000"
			b.run(stomp.Command("java", "-XX:TieredStopAtLevel=1", "-cp", jms.Classpath(b.t), "Connections.java", uri, count))
		},
		"JavaScript": func(b *broker) { b.run(stomp.Node(b.t, "connections.js", b.webSocket, count)) },
	} {
		t.Run(name, func(t *testing.T) {
			if name == "JMS" || strings.HasPrefix(name, "Python ") {
				testkit.LongOnly(t) // the fast form has them in interop and in python/tests
			}
			t.Parallel()
			b := startBroker(t)
			connect(b)
			b.Nodes[0].AwaitDepth("out", connections)
			if left := b.leftovers(); len(left) > 0 {
				t.Errorf("%d connections have left %+v", connections, left)
			}
		})
	}
}

func commitWithGo(b *broker) {
	ctx, client := b.t.Context(), b.Dial(b.URLs(), nil)
	session, err := client.OpenSession(ctx, nil)
	b.Check(err)
	out, err := session.NewSender(ctx, "out", nil)
	b.Check(err)
	tx, err := session.Begin(ctx)
	b.Check(err)
	b.Check(tx.Send(ctx, out, oncemq.NewText("m")))
	b.Check(tx.Commit(ctx))
	b.Check(client.Close(ctx))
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
		var result admin.RemovedLeftovers
		b.cli(&result, "leftover", "rm", left[0].User, "--idle", step.idle)
		var outcome admin.Outcome
		b.cli(&outcome, "tx", "show", id)
		if result.Removed != step.removed || outcome.State != step.state {
			t.Errorf("--idle %s removed %d, and the transaction is %s; want %+v", step.idle, result.Removed, outcome.State, step)
		}
	}
	if left := b.leftovers(); len(left) > 0 {
		t.Errorf("still there: %+v", left)
	}
}
