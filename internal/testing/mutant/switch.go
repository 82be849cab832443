package mutant

import "os"

// Enabled reports whether the mutants are compiled in. Only the overlay sets it.
var Enabled bool

var active = Mutant(os.Getenv("ONCEMQ_TEST_MUTANT"))

// On reports whether m is enabled.
func On(m Mutant) bool { return m == active && Enabled }

// Set enables m and disables all other mutants, or disables all if m is "". It returns false if m is not defined, or
// if the build lacks the overlay. No product code may be running during the call.
func Set(m Mutant) bool {
	if !Enabled || (m != "" && m.Rule() == "") {
		return false
	}
	active = m
	return true
}
