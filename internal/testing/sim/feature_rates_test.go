package sim

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func runWithRates(seed uint64) *Result { return Run(Config{Seed: seed, Rates: true, Jobs: 1}) }

func TestNoPeriodHasMoreDeliveriesThanItsRate(t *testing.T) {
	t.Parallel()
	runSeeds(t, firstSeeds(testkit.ByForm(12, 400)), runWithRates, "rate used in full")
}

func TestRatesFindMutants(t *testing.T) { findMutants(t, mutant.Rates(), runWithRates) }
