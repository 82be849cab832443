// Package leaktest finds goroutines that outlive a test. It exists so that the module needs no dependency only
// for its tests.
package leaktest

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Main is a TestMain that fails if goroutines are still running after all tests.
func Main(m *testing.M) {
	before := goroutines()
	if m.Run() != 0 {
		os.Exit(1)
	}
	if left := leaked(before, testkit.Patience); left != "" {
		fmt.Fprintf(os.Stderr, "goroutines are left:\n%s", left)
		os.Exit(1)
	}
}

// Check returns a function to defer, which fails the test if goroutines that started after this call are still
// running.
func Check(t testing.TB) func() {
	before := goroutines()
	return func() {
		if left := leaked(before, testkit.Patience); left != "" {
			t.Errorf("goroutines are left:\n%s", left)
		}
	}
}

// leaked returns the stacks of the goroutines that are not in before, and do not exit within the given time.
func leaked(before map[string]string, within time.Duration) (left string) {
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

// goroutines returns the stacks of all goroutines, keyed by "goroutine N".
func goroutines() map[string]string {
	buf := make([]byte, 4<<20)
	all := map[string]string{}
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		id, _, _ := strings.Cut(stack, " [")
		all[id] = stack
	}
	return all
}
