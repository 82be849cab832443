package sim

import "testing"

func TestRecordsAgreeWithWhatClientsWereTold(t *testing.T) {
	t.Parallel()
	runSeeds(t, firstSeeds(30), func(seed uint64) *Result {
		return Run(Config{Seed: seed, History: true, Standby: seed%2 == 1})
	}, "history: chain", "history: read after a promotion", "replay: complete")
}
