package admin

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestAbandonedSubscriptionEndsWithAnEventThatCountsItsMessages(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	n := c.Nodes[0]
	run := func(line string) string { return cluster.CLI(t, n.Admin, "", strings.Fields(line)...) }
	run("topic create news")
	run("sub create news audit")
	run("msg send news first")
	run("msg send news second")
	run("policy set news.# subscription-expiry=1s")
	c.Await("the event is logged", func() bool {
		return n.CountInLog("event=queue.subscription-expired topic=news subscription=audit") == 1
	})
	if n.CountInLog("messages=2 after=1s") != 1 {
		t.Error("the event does not count two messages")
	}
	if listed := run("sub ls"); strings.Contains(listed, "audit") {
		t.Errorf("the subscription is left:\n%s", listed)
	}
}
