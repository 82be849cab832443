// Package testkit holds what the tests of all packages share: a check for errors, the choice between the fast and the
// long form, and how long to wait. The packages beside it inject faults and find leaks.
package testkit

import "testing"

// Must ends the test if err is not nil, and reports the caller's line.
func Must(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}
