package sim

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func runWithCustomers(seed uint64) *Result { return Run(Config{Seed: seed, Customers: true, Jobs: 1}) }

func TestOneCustomersTroubleHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	runSeeds(t, firstSeeds(testkit.ByForm(42, 700)), runWithCustomers, "quiet customers pass a busy one",
		"customers pass the first retries", "customer served beside a hanging call", "retry after a default back-off",
		"quiet retry behind a backlog", "pause under max-failures alone")
}

func TestCustomersFindMutants(t *testing.T) { findMutants(t, mutant.Customers(), runWithCustomers) }
