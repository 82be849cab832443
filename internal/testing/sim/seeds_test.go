package sim

import (
	"runtime/debug"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // a simulation makes much garbage beside a small heap
	m.Run()
}

// minSeeds is the number of seeds that runSeeds runs in any case.
const minSeeds = 2

// runSeeds expects the runs of the seeds to have no violation, and together to meet all situations. The fast form stops
// as soon as they have.
func runSeeds(t *testing.T, seeds []uint64, run func(seed uint64) *Result, situations ...string) {
	t.Helper()
	for i, seed := range seeds {
		if len(situations) == 0 && i >= minSeeds && !testkit.Long() {
			t.Logf("%d of %d seeds have met every situation", i, len(seeds))
			return
		}
		r := run(seed)
		if len(r.Violations) > 0 {
			t.Errorf("seed %d: %s", seed, r.Violations[0])
		}
		situations = slices.DeleteFunc(situations, func(what string) bool { return r.Coverage[what] > 0 })
	}
	for _, what := range situations {
		t.Errorf("no run had: %s", what)
	}
}

// firstSeeds returns the seeds from 0 to n-1.
func firstSeeds(n int) (seeds []uint64) {
	for seed := range uint64(n) {
		seeds = append(seeds, seed)
	}
	return seeds
}
