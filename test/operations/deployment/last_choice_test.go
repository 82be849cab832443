package deployment

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestNodeThatAvoidsLeadingIsTheLastChoiceForMovedClients(t *testing.T) {
	testkit.LongOnly(t)
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 3, Wrap: func(node int) []string {
		return []string{"env", "ONCEMQ_AVOID_LEADING=" + strconv.FormatBool(node == 2)}
	}})
	first, far, last := c.Nodes[0], c.Nodes[1], c.Nodes[2] // in the order of the clients' lists
	run := func(n *cluster.Node, args ...string) string { return cluster.CLI(t, n.Admin, "", args...) }
	members := func(n *cluster.Node) []adminapi.Member {
		var status adminapi.Cluster
		c.Check(json.Unmarshal([]byte(run(n, "cluster", "status", "-o", "json")), &status))
		return status.Members
	}
	awaitClients := func(want [3]int) {
		t.Helper()
		c.Await("the clients have moved", func() bool {
			var got [3]int
			for i, m := range members(far) {
				got[i] = int(m.Connections)
			}
			return got == want
		})
	}
	for range 6 {
		c.Dial(c.URLs(), nil)
	}
	c.Await("the setting is known", func() bool { return members(first)[1].AvoidsLeading })
	run(first, "cluster", "rebalance", "--over", "100ms")
	awaitClients([3]int{3, 0, 3})
	run(first, "cluster", "drain", "--over", "100ms")
	awaitClients([3]int{0, 0, 6})
	run(last, "cluster", "drain", "--over", "100ms")
	awaitClients([3]int{0, 6, 0})
	run(last, "cluster", "undrain")
	run(far, "cluster", "rebalance", "--over", "100ms")
	awaitClients([3]int{0, 0, 6})
}
