package sim

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/mutant"
)

func standbyConfig(seed uint64) Config {
	return Config{Seed: seed, Standby: true, Liveness: seed%4 == 0}
}

// Every guarantee holds through switchovers under faults, and a promoted site answers no outcome falsely.
func TestStandbySiteKeepsTheGuarantees(t *testing.T) {
	run := func(seed uint64) *Result { return Run(standbyConfig(seed)) }
	runSeeds(t, firstSeeds(8), run,
		"switchover to dr", "switchover to main", "promotion loses entries", "outcome asked after a promotion")
}

func TestStandbyFindsMutants(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	defer mutant.Set("")
	for _, m := range mutant.Standby() {
		if !mutant.Set(m) {
			t.Fatalf("there is no mutant %q", m)
		}
		var found []string
		seed := uint64(0)
		for ; found == nil && seed < 40; seed++ {
			found = Run(standbyConfig(seed)).Violations
		}
		if found == nil {
			t.Errorf("%s was not found", m)
			continue
		}
		t.Logf("%s: seed %d: %.150s", m, seed-1, found[0])
	}
}
