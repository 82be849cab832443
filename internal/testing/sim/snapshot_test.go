package sim

import (
	"flag"
	"testing"
)

var snapshots = flag.Int("snapshots", 60, "how many seeds the checkpoint test runs at most")

// The logs are so short that a node needs a checkpoint after any brief absence. All guarantees must still hold.
func TestGuaranteesHoldWhenNodesNeedCheckpoints(t *testing.T) {
	run := func(seed uint64) *Result {
		return Run(Config{Seed: seed, Nodes: 3, Retain: 600, Liveness: seed%3 == 0})
	}
	seeds := append([]uint64{70, 78}, firstSeeds(*snapshots)...) // few runs besides these two lose a checkpoint
	runSeeds(t, seeds, run,
		"checkpoint", "checkpoint installed", "crash before a checkpoint was installed", "checkpoint gone")
}
