package sim

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// runWithSchedules gives every second seed a minority of wrong clocks, and some a standby site or five voters.
func runWithSchedules(i uint64) *Result {
	cfg := Config{Seed: i, Schedules: true, Jobs: 2, Standby: i%5 == 3, Five: i%5 == 4}
	if i%2 == 0 {
		cfg.Seed = 2 + 13*i
	}
	return Run(cfg)
}

func TestSchedulesAccountForEachDueTime(t *testing.T) {
	t.Parallel()
	runSeeds(t, firstSeeds(testkit.ByForm(10, 100)), runWithSchedules,
		"schedule: leader crashes at a due time", "schedule: one message for several times",
		"schedule blocked: "+cronFull, "schedule blocked: "+cronUnread, "schedule blocked: "+cronOwned)
}

func TestSchedulesFindMutants(t *testing.T) { findMutants(t, mutant.Schedules(), runWithSchedules) }

// findMutants checks that each mutant makes one of the first 100 seeds fail.
func findMutants(t *testing.T, mutants []mutant.Mutant, run func(seed uint64) *Result) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	defer mutant.Set("")
	for _, m := range mutants {
		t.Run(string(m), func(t *testing.T) {
			if !mutant.Set(m) {
				t.Fatal("it is not defined")
			}
			for seed := range uint64(100) {
				if found := run(seed).Violations; len(found) > 0 {
					t.Logf("seed %d: %.150s", seed, found[0])
					return
				}
			}
			t.Error("it survived")
		})
	}
}
