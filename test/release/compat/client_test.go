package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestReleasedClientWorksWithTodaysBroker(t *testing.T) {
	t.Parallel()
	runClient(t, release, today)
}

func TestTodaysClientWorksWithReleasedBroker(t *testing.T) {
	t.Parallel()
	runClient(t, today, release)
}

func TestReleasedClientSkipsWrongPortsInItsList(t *testing.T) {
	t.Parallel()
	program := buildClient(t, release)
	free, err := localcluster.FreeAddrs(4)
	check(t, err)
	amqps, https, ws, wss := free[0], free[1], free[2], free[3]
	cert, key := certstest.New(t).Issue("server", "127.0.0.1")
	c := cluster.StartWith(t, localcluster.Config{Binary: today.binary(t), Dir: t.TempDir(), Nodes: 1, Flags: []string{
		"--listen-tls", amqps, "--admin-tls", https, "--listen-ws", ws, "--listen-wss", wss,
		"--tls-cert", cert, "--tls-key", key,
	}})
	n := c.Cluster.Nodes()[0]
	password := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(password, []byte("of-the-shop"), 0o600))
	run(t, ".", today.binary(t), "user", "add", "shop", "--password-file", password, "--admin", n.Admin)
	for scheme, list := range map[string][]string{
		"amqp":  {n.Admin, n.Peer, amqps, https, ws, wss, n.AMQP},
		"amqps": {https, wss, n.Admin, n.Peer, n.AMQP, ws, amqps},
		"ws":    {n.Admin, n.Peer, n.AMQP, amqps, wss, ws},
	} {
		t.Run(scheme, func(t *testing.T) { run(t, ".", program, "login", scheme+"://"+strings.Join(list, ",")) })
	}
}

// runClient builds testdata/client with one version's Go client, and runs it against the other's broker.
func runClient(t *testing.T, client, broker version) {
	program := buildClient(t, client)
	c := cluster.StartWith(t, localcluster.Config{Binary: broker.binary(t), Dir: t.TempDir(), Nodes: 1})
	t.Logf("%s", run(t, ".", program, "exercise", c.URLs()))
}

func buildClient(t *testing.T, v version) string {
	program := filepath.Join(t.TempDir(), "client")
	run(t, v.tree(t), "go", "build", "-trimpath", "-ldflags=-s", "-o", program, testdata(t, "client/main.go"))
	return program
}
