package sim

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Clients of other brokers' protocols get every guarantee, and their runs repeat byte for byte too.
func TestVendorClients(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	run := func(seed uint64) *Result {
		cfg := Config{Seed: seed, Vendors: true, Liveness: seed%4 == 0}
		r := Run(cfg)
		if seed == 1 && Run(cfg).Sum != r.Sum {
			t.Errorf("seed %d gives two different worlds", seed)
		}
		return r
	}
	runSeeds(t, firstSeeds(24), run,
		"Open MQ: commit", "Open MQ: a request waits out a reconnect", "core: commit", "core: a late answer",
		"core: a packet waits out a failover", "STOMP: commit", "STOMP: an outcome is asked for after a failover",
		"OpenWire: commit", "OpenWire: an early answer", "OpenWire: a rollback that the token makes true",
		"OpenWire: an acknowledgement is dropped before its commit", "OpenWire: a send is repeated")
}
