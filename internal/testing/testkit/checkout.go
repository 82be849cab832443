package testkit

import (
	"os"
	"path/filepath"
	"testing"
)

// CheckoutOnly skips a test in a downloaded module, which has neither the manual nor the recorded logs.
func CheckoutOnly(tb testing.TB) {
	tb.Helper()
	dir, err := os.Getwd()
	Must(tb, err)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "test", "go.mod")); err == nil {
			return
		}
	}
	tb.Skip("runs only in a checkout: it reads files that the Go module leaves out")
}
