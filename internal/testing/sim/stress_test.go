package sim

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestRequestsAreAnsweredUnderStress(t *testing.T) {
	testkit.Slow(t)
	situations := map[Stress][]string{
		Reelection:      {"same leader elected again", "living node refuses dials"},
		LastingLearner:  {"learner is refused by its leader"},
		LargeBodies:     {"connection closed among large sends", "large body delivered"},
		ShrinkUnderLoad: {"commit index learned"},
		Upgrade:         {"feature level raised", "record lost in a busy cluster"},
	}
	for stress := Stress(1); stress <= Stresses; stress++ {
		run := func(seed uint64) *Result { return Run(Config{Seed: seed, Stress: stress}) }
		runSeeds(t, firstSeeds(10), run, situations[stress]...)
	}
}
