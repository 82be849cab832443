package stock

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// A program that follows HornetQ's advice for failover knows one address, and its node is killed again and again.
func TestCoreRecipeLosesAndDuplicatesNothingUnderKills(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, client := range coreClients(clients.NewestHornetQ) {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			kills := testkit.ByNight(1, 10)
			if client == clients.NewestHornetQ || client == clients.NewestArtemis {
				kills = testkit.ByNight(4, 55)
			}
			failovers := followRecipe(t, client, kills)
			median := failovers[len(failovers)/2]
			t.Logf("%d kills; failover: median %v, longest %v", kills, median, failovers[len(failovers)-1])
		})
	}
}

// followRecipe returns the sorted times from each kill until both sessions have committed a new transaction.
func followRecipe(t *testing.T, client string, kills int) (failovers []time.Duration) {
	c := cluster.Start(t, 3)
	p := clients.Start(t, client, "Recipe", c.Nodes[0].AMQP)
	for range kills {
		p.Ask("run 1", "ran")
		victim := nodeOfCoreClient(t, c)
		p.Ask("run "+strconv.Itoa(1+rand.IntN(10)), "ran")
		start := time.Now()
		victim.Kill()
		p.Ask("run 1", "ran")
		failovers = append(failovers, time.Since(start).Round(time.Millisecond))
		p.Send("pause")
		victim.Start()
		victim.WaitReady()
	}
	t.Log(p.Ask("audit", "outcomes"))
	t.Logf("the longest transaction took %s", p.Expect("longest"))
	if got := p.Expect("audit"); got != "lost=0 duplicated=0 misordered=0 false=0" {
		t.Error(got)
	}
	p.Wait()
	slices.Sort(failovers)
	return failovers
}

// nodeOfCoreClient returns the node of the cluster's only connection.
func nodeOfCoreClient(t *testing.T, c *cluster.Cluster) *cluster.Node {
	t.Helper()
	api := adminapi.Client{Addr: c.Leader().Admin}
	var all []adminapi.Connection
	c.Await("the cluster has one connection", func() bool {
		var err error
		all, err = adminapi.ListConnections().All(t.Context(), api)
		return err == nil && len(all) == 1
	})
	return c.Nodes[all[0].Node-1]
}
