package sim

import "testing"

func TestMinorityOfWrongClocksChangesNothing(t *testing.T) {
	var seeds []uint64
	for i := range uint64(30) {
		seeds = append(seeds, 2+13*i)
	}
	runSeeds(t, seeds, func(seed uint64) *Result { return Run(Config{Seed: seed, Five: seed%3 == 1}) },
		"clock wrong by days", "clock wrong from the start", "blackout with a wrong clock", "unconfirmed time")
}
