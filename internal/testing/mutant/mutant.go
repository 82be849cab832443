// Package mutant defines deliberate bugs in the product, which prove that the tests can find such bugs.
//
// The product's source does not contain them. Each mutant is defined here once, with its name, the rule that it breaks,
// the tests that must find it, and its edits to the product. [Overlay] puts all edits into one build, each behind [On].
// In that build, [Set] or the environment variable ONCEMQ_TEST_MUTANT enables one mutant at a time.
package mutant

// Mutant is the name of one deliberate bug.
type Mutant string

// finders is a set of the test suites that must find a mutant.
type finders uint16

const (
	bySim        finders = 1 << iota // the simulator's random seeds
	byMembers                        // the membership tests of package replica
	bySmallDisk                      // the test of package replica that fills a small disk
	byRepair                         // the tests of package repair
	byValueFiles                     // the tests of package kv
	byForming                        // the simulation of a cluster that forms itself
	byScenario                       // the simulator's scripted scenarios alone
	byStandby                        // the simulator's runs with two sites
	byBridges                        // the simulation of a bridge between two clusters
	byWorkers                        // the seeded workers of package state
	bySends                          // the tests in package state of what becomes of a send
	byOwners                         // the tests of a subscription's owner in package state
	bySchedules                      // the simulator's runs with schedules
	byCustomers                      // the simulator's runs with a customer in trouble
	byRates                          // the simulator's runs with rate limits
)
