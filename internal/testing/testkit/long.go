package testkit

import (
	"os"
	"testing"
	"time"
)

// Patience is how long a test waits for something that must happen. It only turns a hang into a failure with a
// message, so it is far above what a busy machine needs. No test asserts that something happens within it.
const Patience = 2 * time.Minute

// Long reports whether tests run in their long form, which adds repeats, client releases and servers.
// The parts of "make long" select it by setting ONCEMQ_LONG.
func Long() bool { return os.Getenv("ONCEMQ_LONG") != "" }

// LongOnly skips a test unless it runs in the long form.
func LongOnly(tb testing.TB) {
	tb.Helper()
	if !Long() {
		tb.Skip("runs only in the long form: set ONCEMQ_LONG=1")
	}
}

// Lacks ends a test for which the machine lacks a permission, a kernel feature or a tool. It skips the test, but fails
// it in "make long", which must run every test.
func Lacks(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if Long() && os.Getenv("ONCEMQ_SETUP") != "" {
		tb.Fatalf(format, args...)
	}
	tb.Skipf(format, args...)
}

// ByForm returns fast in the fast form of the tests, and long in the long form.
func ByForm[T any](fast, long T) T {
	if Long() {
		return long
	}
	return fast
}

// Nightly reports whether the long form runs with large counts and whole matrices. No test runs only then.
// "make long NIGHTLY=1" selects it by setting ONCEMQ_NIGHTLY.
func Nightly() bool { return Long() && os.Getenv("ONCEMQ_NIGHTLY") != "" }

// Count returns the count, size or duration for the fast form, for the long form, or for a nightly run of it.
func Count[T any](fast, long, nightly T) T {
	return ByNight(ByForm(fast, long), nightly)
}

// ByNight returns nightly in a nightly run of the long form, and usual in every other run.
func ByNight[T any](usual, nightly T) T {
	if Nightly() {
		return nightly
	}
	return usual
}

// Slow skips a test under -short, and so in "make test". "make test-all" finds the test by this call and runs it,
// so the call must be a statement of the test function itself.
func Slow(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip(`too slow for -short; "make test-all" runs it`)
	}
}
