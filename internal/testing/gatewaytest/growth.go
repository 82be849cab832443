package gatewaytest

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// RunGrowth checks that a protocol's requests allocate at most 1.5 times as much beside ten times as many idle
// consumers and producers on their connection (C23). It counts the bytes of the whole process, so the caller must not
// be a parallel test.
func RunGrowth(t *testing.T, driver Driver) {
	const idleLinks, factor, maxRatio = 10, 10, 1.5
	small, large := allocationsBeside(t, driver, idleLinks), allocationsBeside(t, driver, factor*idleLinks)
	for request, bytes := range small {
		report := t.Logf
		if float64(large[request]) > maxRatio*float64(bytes) {
			report = t.Errorf
		}
		report("%s: %d bytes, and %d beside %d times as many links", request, bytes, large[request], factor)
	}
}

// allocationsBeside returns the bytes that each kind of request allocates on a connection with that many idle
// consumers, and as many producers if the protocol has any.
func allocationsBeside(t *testing.T, driver Driver, idleLinks int) map[string]uint64 {
	n := newNode(t, driver)
	defer n.close()
	c := n.dial()
	for i := range idleLinks {
		n.ok(c.Consume(fmt.Sprint("quiet.", i), 1))
		n.ok(c.Send(fmt.Sprint("unread.", i), "once"))
	}
	// The cheapest of some runs counts, because any one may have to enlarge a table.
	least := map[string]uint64{}
	measure := func(request string, do func() error) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n.ok(do())
		runtime.ReadMemStats(&after)
		if bytes, ok := least[request]; !ok || after.TotalAlloc-before.TotalAlloc < bytes {
			least[request] = after.TotalAlloc - before.TotalAlloc
		}
	}
	for i := range 3 {
		queue := fmt.Sprint("busy.", i)
		measure("first send", func() error { return c.Send(queue, "1") })
		measure("send", func() error { return c.Send(queue, "2") })
		measure("consume", func() error { return c.Consume(queue, 2) })
		messages := c.expect("1 2")
		measure("settle", func() error { return c.Settle(messages[0], command.Accepted) })
		measure("begin", c.Begin)
		measure("settle in a transaction", func() error { return c.Settle(messages[1], command.Accepted) })
		measure("send in a transaction", func() error { return c.Send("out", "3") })
		measure("commit", c.Commit)
	}
	return least
}
