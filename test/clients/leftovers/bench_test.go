package leftovers

import (
	"errors"
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

var benchConnections = flag.Int("connections", 100_000, "how many connections each client makes in the benchmark")

// BenchmarkCleanConnections reports the bytes of state that each client's clean connections leave. Half of them have a
// transaction. Run it with -benchtime 1x.
func BenchmarkCleanConnections(b *testing.B) {
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		b.Run(name, func(b *testing.B) {
			broker := startBroker(b)
			before := broker.stateBytes()
			half := *benchConnections / 2
			send, transact := clients[name](broker, "send", half), clients[name](broker, "transact", half)
			sent := make(chan error)
			go func() { sent <- send() }()
			broker.Check(errors.Join(transact(), <-sent))
			broker.Nodes[0].AwaitDepth("out", 2*half)
			leftovers := broker.leftovers()
			broker.cli(new(any), "queue", "rm", "out", "--yes")
			// The messages are deleted in the background.
			left := int64(-1)
			defer func() { b.Logf("%d connections have left %d bytes of state, and %+v", 2*half, left, leftovers) }()
			broker.Await("the state is as small as before", func() bool {
				left = broker.stateBytes() - before
				return left <= 0 || len(leftovers) > 0
			})
			b.ReportMetric(float64(left), "bytes-left")
			if len(leftovers) > 0 {
				b.Fail()
			}
		})
	}
}

// stateBytes returns the size of the replicated state, as it counts against the memory limit.
func (b *broker) stateBytes() int64 {
	var status adminapi.Status
	b.Check(adminapi.Client{Addr: b.Nodes[0].Admin}.Call(b.t.Context(), "GET", adminapi.Path("status"), nil, &status))
	return int64(status.Capacity.MemoryUsed)
}
