//go:build mutants

package mutant

import "os"

// Enabled reports whether the mutants are compiled in.
const Enabled = true

var active = Mutant(os.Getenv("ONCEMQ_TEST_MUTANT"))

// On reports whether m is enabled.
func On(m Mutant) bool { return m == active }

// Set enables m and disables all other mutants, or disables all if m is "". It returns false if m is not defined.
// No product code may be running during the call.
func Set(m Mutant) bool {
	if m != "" && m.Rule() == "" {
		return false
	}
	active = m
	return true
}

// define registers a mutant. It panics if the name is taken or the rule is missing.
func define(name Mutant, rule string, by finders) Mutant {
	if name.Rule() != "" || rule == "" {
		panic("mutant " + name + " is defined twice, or breaks no rule")
	}
	defined = append(defined, definition{name, rule, by})
	return name
}
