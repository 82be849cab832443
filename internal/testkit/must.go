// Package testkit holds the check that the tests of all packages share. The packages below it inject faults and find
// leaks.
package testkit

import "testing"

// Must ends the test if err is not nil, and reports the caller's line.
func Must(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}
