package cluster

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testkit"
)

// Eventually polls cond, and fails the test if it does not hold within [testkit.Patience].
func Eventually(tb testing.TB, what string, cond func() bool) {
	tb.Helper()
	testkit.Await(tb, what, cond)
}

// EventuallyWithin is [Eventually] with a longer limit, for work that takes minutes.
func EventuallyWithin(tb testing.TB, limit time.Duration, what string, cond func() bool) {
	tb.Helper()
	for deadline, tick := time.Now().Add(limit), time.Tick(50*time.Millisecond); !cond(); <-tick {
		if time.Now().After(deadline) {
			tb.Fatalf("timed out after %v waiting until %s", limit, what)
		}
	}
}

// Hold lets real time pass where time is the test's input: how long a fault lasts, or the pace of a load. The test
// must be right however much longer the pause turns out. To wait for something to happen, use [Eventually].
func Hold(d time.Duration) { time.Sleep(d) }
