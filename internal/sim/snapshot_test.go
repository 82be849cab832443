package sim

import (
	"flag"
	"strings"
	"testing"
)

var snapshots = flag.Int("snapshots", 60, "how many seeds the checkpoint test runs")

// The logs are so short that a node needs a checkpoint after any brief absence. All guarantees must still hold.
func TestGuaranteesHoldWhenNodesNeedCheckpoints(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(*snapshots) {
		r := Run(Config{Seed: seed, Nodes: 3, Retain: 600, Liveness: seed%3 == 0})
		for what, n := range r.Coverage {
			if strings.Contains(what, "checkpoint") {
				counts[what] += n
			}
		}
		for _, v := range r.Violations {
			t.Errorf("seed %d: %s", seed, v)
		}
	}
	t.Log(counts)
	for _, what := range []string{"checkpoint", "checkpoint installed", "crash before a checkpoint was installed", "checkpoint gone"} {
		if counts[what] == 0 {
			t.Errorf("no world had a %q", what)
		}
	}
}
