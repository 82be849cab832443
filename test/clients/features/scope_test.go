package features

import (
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const password = "pass word, = %&"

// vendors are the clients of the protocols other than AMQP.
func vendors() []string {
	return clients.Pick(clients.OpenMQ, clients.HornetQ, clients.Artemis, clients.ActiveMQ)
}

// allClients adds Qpid JMS.
func allClients() []string { return append(vendors(), clients.Qpid) }

// subjects are the clients that run each case on their own. The long form includes Qpid JMS, to show that all protocols
// behave alike.
func subjects() []string {
	if testkit.Long() {
		return allClients()
	}
	return vendors()
}

// oneOr returns names in the long form, and otherwise one client that stands for all.
func oneOr(names []string) []string { return testkit.ByForm([]string{clients.NewestArtemis}, names) }

// startBroker starts a cluster with the user "app", who has the role client.
func startBroker(t *testing.T, nodes int, flags ...string) *cluster.Cluster {
	t.Helper()
	b := cluster.StartWith(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: nodes, Flags: append(flags, "--sasl-plain"),
	})
	addUser(t, b, "app", "--role", "client")
	return b
}

// cli runs a command against the last node, and returns its output.
func cli(t *testing.T, b *cluster.Cluster, args ...string) string {
	t.Helper()
	return cluster.CLI(t, b.Nodes[len(b.Nodes)-1].Admin, password, args...)
}

func addUser(t *testing.T, b *cluster.Cluster, name string, flags ...string) {
	t.Helper()
	cli(t, b, append([]string{"user", "add", name, "--password-file", "-", "--openmq-digest"}, flags...)...)
}

// connectionOf returns what "conn ls" shows of a client ID's connection, or the zero value.
func connectionOf(t *testing.T, b *cluster.Cluster, clientID string) adminapi.Connection {
	t.Helper()
	var list struct{ Connections []adminapi.Connection }
	must(t, json.Unmarshal([]byte(cli(t, b, "conn", "ls", "--json")), &list))
	for _, c := range list.Connections {
		if c.Client == clientID {
			return c
		}
	}
	return adminapi.Connection{}
}

// scope is a set of names on a cluster that no other test uses. Cases with the same scope share their queues.
type scope struct {
	t      *testing.T
	b      *cluster.Cluster
	prefix string
}

var scopes atomic.Int64

func newScope(t *testing.T, b *cluster.Cluster) scope {
	return scope{t, b, fmt.Sprint("s", scopes.Add(1))}
}

// queue, topic and clientID are the names that FeatureCase derives.
func (s scope) queue() string    { return s.prefix + ".q" }
func (s scope) topic() string    { return s.prefix + ".t" }
func (s scope) clientID() string { return s.prefix + ".id" }

// start starts a case as the user "app" on the first node, unless the parameters say otherwise.
func (s scope) start(client, name string, parameters ...string) *javaCase {
	s.t.Helper()
	return startCase(s.t, client, name, append([]string{
		"scope=" + s.prefix, "address=" + s.b.Nodes[0].AMQP, "user=app", "password=" + password,
	}, parameters...)...)
}

func (s scope) run(client, name string, parameters ...string) string {
	s.t.Helper()
	return s.start(client, name, parameters...).passed()
}

// eachClient runs a parallel subtest with its own scope for each client.
func eachClient(t *testing.T, b *cluster.Cluster, names []string, test func(t *testing.T, s scope, client string)) {
	for _, client := range names {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			test(t, newScope(t, b), client)
		})
	}
}

// waitFor polls a condition of the broker.
func waitFor(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ticker := time.NewTicker(250 * time.Millisecond)
	defer ticker.Stop()
	for end := time.Now().Add(stepTimeout); !holds(); <-ticker.C {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
