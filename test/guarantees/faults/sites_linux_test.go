package faults

import (
	"strconv"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// The third site is 40 ms away, and avoids leading. Each site in turn falls silent, and then dies.
//
// Row 24.
func TestEachOfThreeSitesCanBeLost(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Proxies: true, Rate: 50, Wrap: func(node int) []string {
		return []string{"env", "ONCEMQ_AVOID_LEADING=" + strconv.FormatBool(node == 3)}
	}})
	near, far := sc.Nodes[:2], sc.Nodes[2]
	for _, n := range near {
		sc.PeerProxy(n, far).SetBoth(faultproxy.Conditions{Delay: 20 * time.Millisecond})
		sc.PeerProxy(far, n).SetBoth(faultproxy.Conditions{Delay: 20 * time.Millisecond})
	}
	sc.Run(func() {
		for lost, leaders := range [][]*cluster.Node{near[1:], near[:1], near} {
			site := sc.Nodes[lost]
			cluster.CLI(t, site.Admin, "", "cluster", "transfer", strconv.Itoa(site.ID))
			sc.Pause(site)
			t.Logf("without site %d, a near node leads after %v", site.ID, sc.LeaderAmong(leaders, 2*failover))
			sc.Commits(progress, failover)
			sc.Kill(site)
			sc.Start(site)
			sc.Commits(progress, failover)
		}
	})
}
