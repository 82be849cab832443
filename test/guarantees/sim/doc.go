// Package sim runs the simulator of internal/testing/sim on many seeds, and against mutants. These tests are in the
// test module because the linearizability checker needs a dependency that the product must not have.
package sim
