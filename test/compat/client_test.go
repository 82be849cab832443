package compat

import (
	"path/filepath"
	"testing"

	"github.com/oncemq/oncemq/internal/cli/localcluster"
	"github.com/oncemq/oncemq/test/cluster"
)

func TestReleasedClientWorksWithTodaysBroker(t *testing.T) {
	eachRelease(t, func(t *testing.T, release version) { runClient(t, release, today) })
}

func TestTodaysClientWorksWithReleasedBroker(t *testing.T) {
	eachRelease(t, func(t *testing.T, release version) { runClient(t, today, release) })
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
