//go:build !mutants

package mutant

// Enabled reports whether the mutants are compiled in.
const Enabled = false

// On reports whether a mutant is enabled. In this build it is always false.
func On(Mutant) bool { return false }

// Set cannot enable a mutant in this build, and returns false.
func Set(Mutant) bool { return false }

// define registers nothing in this build, so that the linker can drop the definitions.
func define(name Mutant, _ string, _ finders) Mutant { return name }
