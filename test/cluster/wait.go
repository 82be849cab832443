package cluster

import (
	"testing"
	"time"
)

// WaitTimeout limits a wait for something that must happen, such as a node becoming ready.
const WaitTimeout = time.Minute

// Eventually polls cond every 5 ms, and fails the test if it does not hold within limit.
func Eventually(tb testing.TB, limit time.Duration, what string, cond func() bool) {
	tb.Helper()
	for deadline, tick := time.Now().Add(limit), time.Tick(5*time.Millisecond); !cond(); <-tick {
		if time.Now().After(deadline) {
			tb.Fatalf("timed out after %v waiting until %s", limit, what)
		}
	}
}
