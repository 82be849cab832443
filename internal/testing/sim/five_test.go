package sim

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Five voters keep every guarantee while two fail at once, and while the cluster grows and shrinks.
func TestFiveVoters(t *testing.T) {
	testkit.Slow(t)
	seeds := []uint64{0, 4, 7, 8, 20, 21, 22, 23, 52, 53, 54, 55, 84, 85, 86, 87}
	run := func(seed uint64) *Result { return Run(Config{Seed: seed, Five: true, Liveness: seed%4 == 0}) }
	runSeeds(t, seeds, run, "two nodes die at once", "two nodes split off", "lasting: link",
		"from 3 voters to 5", "from 5 voters to 3", "voter becomes a learner")
}
