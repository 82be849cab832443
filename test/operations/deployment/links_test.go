package deployment

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// nameOf returns a name that does not tell the node's ID.
func nameOf(node int) string { return []string{1: "ash", 2: "birch", 3: "cedar"}[node] }

func startNamedNodes(t *testing.T) *cluster.Cluster {
	return cluster.StartWithPeerProxies(t, localcluster.Config{
		Dir: t.TempDir(), Nodes: 3,
		Wrap: func(node int) []string { return []string{"env", "ONCEMQ_NAME=" + nameOf(node)} },
	})
}

// awaitFailure repeats a command on a node until it fails with all the texts.
func awaitFailure(t *testing.T, c *cluster.Cluster, n *cluster.Node, command string, texts ...string) {
	t.Helper()
	c.Await(fmt.Sprintf("%q fails with %q", command, texts), func() bool {
		stdout, stderr, err := cluster.Run(t, "", append(strings.Fields(command), "--admin", n.Admin)...)
		for _, text := range texts {
			if !strings.Contains(stdout+stderr, text) {
				return false
			}
		}
		return err != nil
	})
}

// The proxies keep the connections open, as a service mesh would.
func TestLeaderMayNotStopWhileItsFollowersDoNotHearEachOther(t *testing.T) {
	t.Parallel()
	c := startNamedNodes(t)
	a, b := c.Follower(0), c.Follower(1)
	third := c.Leader()
	stall := func(on bool) {
		c.PeerProxy(a, b).SetBoth(faultproxy.Conditions{Stall: on})
		c.PeerProxy(b, a).SetBoth(faultproxy.Conditions{Stall: on})
	}
	stall(true)
	for _, command := range []string{"check cluster", "check production", "cluster await-quorum --timeout 1ms"} {
		awaitFailure(t, c, third, command, nameOf(a.ID), nameOf(b.ID), "cannot reach each other")
	}
	stall(false)
	cluster.CLI(t, third.Admin, "", "check", "cluster", "--wait", "2m")
	cluster.CLI(t, third.Admin, "", "cluster", "await-quorum")
}

func TestCommandsNameNodesAlsoWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := startNamedNodes(t)
	n := c.Nodes[0]
	for _, command := range []string{"cluster drain --over 0s", "cluster undrain", "check node", "cluster transfer ash"} {
		if got := cluster.CLI(t, n.Admin, "", strings.Fields(command)...); !strings.Contains(got, " (node 1 is ash)") {
			t.Errorf("%s: %q", command, got)
		}
	}
	if n.CountInLog("node_name=ash") == 0 {
		t.Error("the events of the drain lack the name")
	}
	for _, other := range c.Others(n) {
		other.Kill()
	}
	for _, command := range []string{"status", "check cluster"} {
		awaitFailure(t, c, n, command, "ash cannot reach birch since 2", "cedar since 2")
	}
}
