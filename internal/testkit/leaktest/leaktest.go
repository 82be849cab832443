// Package leaktest finds goroutines that outlive a test. It stands here instead of a library, since what only tests need has no place among the module's dependencies.
package leaktest

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

// patience is how long goroutines that were told to end may take for it.
const patience = 5 * time.Second

// Main is a TestMain that fails where goroutines are left behind all tests.
func Main(m *testing.M) {
	before := goroutines()
	if m.Run() != 0 {
		os.Exit(1)
	}
	if left := since(before, patience); left != "" {
		fmt.Fprintf(os.Stderr, "goroutines are left:\n%s", left)
		os.Exit(1)
	}
}

// Check gives a function, to be deferred, that fails the test where goroutines are left that began after this call.
func Check(t testing.TB) func() {
	before := goroutines()
	return func() {
		if left := since(before, patience); left != "" {
			t.Errorf("goroutines are left:\n%s", left)
		}
	}
}

// since is the stacks of the goroutines that aren't among before and don't end in time.
func since(before map[string]string, within time.Duration) (left string) {
	for end := time.Now().Add(within); ; time.Sleep(5 * time.Millisecond) {
		left = ""
		for id, stack := range goroutines() {
			if before[id] == "" && !strings.Contains(stack, "os/signal.") && !strings.Contains(stack, "created by testing.") {
				left += stack + "\n\n"
			}
		}
		if left == "" || time.Now().After(end) {
			return left
		}
	}
}

// goroutines are the stacks by "goroutine N".
func goroutines() map[string]string {
	buf := make([]byte, 4<<20)
	all := map[string]string{}
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		id, _, _ := strings.Cut(stack, " [")
		all[id] = stack
	}
	return all
}
