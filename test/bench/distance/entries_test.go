package distance

import (
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// timerPeriod is the least time between two entries that a node's timers cause.
const timerPeriod = 100 * time.Millisecond

// Each entry costs every node a sync, unless several arrive at once.
func TestMessageCostsOneEntryToSendAndOneToConsume(t *testing.T) {
	c := cluster.Start(t, 1)
	all := maps.Clone(rows)
	all["Node.js"] = func(t *testing.T, addr, _, queue string) func() {
		return program(t, stomp.Node(t, "repeat.js", "stomp://"+addr, queue))
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, operation := range operationsOf(name) {
			t.Run(name+"/"+operation, func(t *testing.T) {
				if !slices.Contains([]string{"Go", "Python", "STOMP"}, name) {
					testkit.LongOnly(t)
				}
				want := 2
				if strings.HasSuffix(name, " 0") || strings.Contains(name, "without") {
					want++ // without a prefetch, the client asks for each message
				}
				checkEntries(t, c, all[name], operation, want)
			})
		}
	}
}

func operationsOf(name string) []string {
	switch {
	case name == "Node.js", strings.Contains(name, ","):
		return []string{worker}
	case name == "Python": // it has only transactions
		return []string{send, worker}
	}
	return []string{send, acknowledge, worker}
}

// checkEntries fails if a send of the Go client and one operation take more than want entries together.
func checkEntries(t *testing.T, c *cluster.Cluster, start client, operation string, want int) {
	const messages = 40
	ctx, node, queue := t.Context(), c.Nodes[0], "in."+rand.Text()
	in := must(must(c.Dial(c.URLs(), nil).OpenSession(ctx, nil)).Sender(ctx, queue))
	put := func() { check(in.Send(ctx, oncemq.NewMessage([]byte("x")))) }
	put()
	next := start(t, node.AMQP, operation, queue)
	// The request for the status lets any late command get an entry of its own, as it would under a light load.
	turn := func() (applied int) {
		put()
		next()
		return int(must(node.Status(ctx)).AppliedIndex)
	}
	turn() // opens the links
	began := time.Now()
	first, last := turn(), 0
	for range messages {
		last = turn()
	}
	limit := want*messages + otherEntries(began)
	t.Logf("%.2f entries for each message", float64(last-first)/messages)
	if last-first > limit {
		t.Errorf("%d messages took %d entries, want at most %d", messages, last-first, limit)
	}
}

// otherEntries returns how many entries since a time may not belong to the operations that are counted.
func otherEntries(began time.Time) int {
	const atTheEnds = 2 // an acknowledgement and a timer's entry that were under way when counting began
	return atTheEnds + int(time.Since(began)/timerPeriod)
}
