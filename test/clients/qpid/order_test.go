package qpid

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Each case has a session mode, and a way back for Steps.java. If the failure of one step counted for a prefetched one
// too, that would become a dead letter at its own.
func TestNoPrefetchedMessageOvertakesOneThatGoesBack(t *testing.T) {
	t.Parallel()
	var want []string
	for step := range 30 {
		want = append(want, strconv.Itoa(step+1))
	}
	broker := cluster.Start(t, 1)
	cluster.CLI(t, broker.Nodes[0].Admin, "", "policy", "set", "group.#", "max-failures=2")
	cluster.CLI(t, broker.Nodes[0].Admin, "", "policy", "set", "exclusive.#", "max-failures=2", "exclusive=true")
	r := layered(t, "failover:(amqp://"+broker.Nodes[0].AMQP+")?"+longIdleTimeout)
	for _, c := range []string{
		"auto throw-listener", "dups-ok throw-listener", "auto later-throw-listener", "auto after-throw-listener",
		"auto recover-listener", "client recover", "client after-recover", "client ack-type", "individual ack-type",
		"transacted rollback", "transacted rollback-listener", "transacted later-rollback", "transacted after-rollback",
	} {
		mode, way, _ := strings.Cut(c, " ")
		queues := map[string]string{"group": "group", "exclusive": "none"}
		if strings.HasPrefix(way, "after") { // a group waits for that only under the default schedule
			queues = map[string]string{"default": "group"}
		}
		for kind, grouping := range queues {
			queue := kind + "." + mode + "." + way
			if got := r.do("main", "steps", mode, way, queue, grouping); !slices.Equal(got, want) {
				t.Errorf("%s: the steps succeeded in the order %v", queue, got)
			}
		}
	}
	r.closeIntact()
}
