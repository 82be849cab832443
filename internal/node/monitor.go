package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/samples"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/refused"
	"github.com/oncemq/oncemq/internal/server"
)

// monitor implements admin.Monitor.
type monitor struct {
	*samples.Recorder
	replica *replica.Replica
	watch   *atomic.Pointer[config.Watch]
	server  *server.Server
}

// Refusals implements admin.Monitor.
func (m monitor) Refusals() []refused.Series { return m.server.Refusals() }

// Blocked implements admin.Monitor.
func (m monitor) Blocked() []refused.Blocked { return m.server.Blocked() }

// StallTime implements admin.Monitor.
func (m monitor) StallTime() time.Duration { return m.watch.Load().StallTime }

// Connected implements admin.Monitor.
func (m monitor) Connected() []uint64 { return connectedPeers(m.replica.Status()) }

// recordSamples takes samples for the console's charts until ctx ends. It takes none while the replica is not
// ready, because replaying the log would look like a burst of traffic.
func (n *Node) recordSamples(ctx context.Context) {
	tick := time.NewTicker(samples.Step)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if n.replica.Ready() != nil {
			continue
		}
		if sample, err := admin.Ask(ctx, n.replica.ReadStale, samples.Take); err == nil {
			n.opts.process.samples.Record(sample)
		}
	}
}
