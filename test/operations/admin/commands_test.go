package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const password = "secret-password"

// limited returns a context that keeps a test from hanging.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// run runs a command against the first node, and returns its standard output. The command must succeed.
func run(t *testing.T, c *cluster.Cluster, line string) string {
	t.Helper()
	return cluster.CLI(t, c.Nodes[0].Admin, password+"\n", strings.Fields(line)...)
}

// try runs a command that may fail, and returns its standard output and error.
func try(t *testing.T, n *cluster.Node, line string) string {
	stdout, stderr, _ := cluster.Run(t, "", append(strings.Fields(line), "--admin", n.Admin)...)
	return stdout + stderr
}

// awaitOutput repeats a command until its output has all the texts. A list leaves out a node that answers late.
func awaitOutput(t *testing.T, n *cluster.Node, line string, texts ...string) {
	t.Helper()
	testkit.Await(t, fmt.Sprintf("%s prints %q", line, texts), func() bool {
		out := try(t, n, line)
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
	})
}

// wantText checks that an output or an error contains a text.
func wantText(t *testing.T, got any, text string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), text) {
		t.Errorf("got %v, want %q", got, text)
	}
}

// openSession connects to the node with the given index. An empty user means an anonymous client.
func openSession(t *testing.T, c *cluster.Cluster, node int, user, clientID string) (*oncemq.Client, *oncemq.Session) {
	t.Helper()
	cfg := &oncemq.Config{ClientID: clientID, Failover: oncemq.Failover{Silence: testkit.Patience}}
	if user != "" {
		cfg.Credentials = oncemq.Credentials{User: user, Password: password}
	}
	client := c.Dial("amqp://"+c.Nodes[node].AMQP, cfg)
	s, err := client.OpenSession(limited(t), nil)
	c.Check(err)
	return client, s
}

func newSender(t *testing.T, s *oncemq.Session, address string) *oncemq.Sender {
	t.Helper()
	out, err := s.Sender(limited(t), address)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func usage(t *testing.T, c *cluster.Cluster, user string) adminapi.Usage {
	t.Helper()
	var list struct{ Users []adminapi.User }
	c.Check(json.Unmarshal([]byte(run(t, c, "limit ls -o json ^"+user+"$")), &list))
	return list.Users[0].Usage
}
