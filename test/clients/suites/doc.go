// Package suites holds the scripts that run third-party test suites against the binary, and tests those scripts.
// "make test-external" runs the suites.
package suites
