package mutant

import "github.com/oncemq/oncemq/internal/testing/overlay"

// definition describes one mutant.
type definition struct {
	name  Mutant
	rule  string
	by    finders
	edits []overlay.Edit
}

// defined lists the mutants.
var defined []definition

// define registers a mutant. It panics if the name is taken or the rule is missing.
func define(name Mutant, rule string, by finders, edits ...overlay.Edit) Mutant {
	if name.Rule() != "" || rule == "" {
		panic("mutant " + name + " is defined twice, or breaks no rule")
	}
	defined = append(defined, definition{name, rule, by, edits})
	return name
}

// Rule returns the code of the rule that m breaks: an interleaving such as [1.1], a guarantee such as C9 or S5, a row
// of test/clients/conformance/conformance.md, or "raft". It returns "" if m is not defined.
func (m Mutant) Rule() string {
	for _, d := range defined {
		if d.name == m {
			return d.rule
		}
	}
	return ""
}

func foundBy(by finders) (all []Mutant) {
	for _, d := range defined {
		if d.by&by != 0 {
			all = append(all, d.name)
		}
	}
	return all
}

// All returns the mutants that the simulator must find.
func All() []Mutant { return foundBy(bySim) }

// Members returns the mutants of membership changes, which a test of package replica must also find.
func Members() []Mutant { return foundBy(byMembers) }

// Repairs returns the mutants that the tests of package repair must find.
func Repairs() []Mutant { return foundBy(byRepair) }

// ValueFiles returns the mutants of value files and runs, which the tests of package kv must find.
func ValueFiles() []Mutant { return foundBy(byValueFiles) }

// Forming returns the mutants that the simulation of a forming cluster must find.
func Forming() []Mutant { return foundBy(byForming) }

// Standby returns the mutants that the simulator's runs with two sites must find.
func Standby() []Mutant { return foundBy(byStandby) }

// Bridges returns the mutants that the simulation of a bridge must find.
func Bridges() []Mutant { return foundBy(byBridges) }

// Workers returns the mutants that the seeded workers of package state must find.
func Workers() []Mutant { return foundBy(byWorkers) }
