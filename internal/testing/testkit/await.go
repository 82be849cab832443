package testkit

import (
	"testing"
	"time"
)

// maxPollPause bounds how late Eventually notices its condition.
const maxPollPause = 50 * time.Millisecond

// Eventually polls ok until it returns true. It returns false if that has not happened within Patience.
func Eventually(ok func() bool) bool { return poll(Patience, ok) }

func poll(limit time.Duration, ok func() bool) bool {
	deadline := time.Now().Add(limit)
	pause := time.Millisecond
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for !ok() {
		if time.Now().After(deadline) {
			return false
		}
		<-tick.C
		pause = min(2*pause, maxPollPause) // a long wait must not take the CPU from what it waits for
		tick.Reset(pause)
	}
	return true
}

// Await polls ok until it returns true. After Patience it ends the test, with a message that names what it waited for.
func Await(tb testing.TB, what string, ok func() bool) {
	tb.Helper()
	AwaitWithin(tb, Patience, what, ok)
}

// AwaitWithin is [Await] with a longer limit, for work that takes minutes.
func AwaitWithin(tb testing.TB, limit time.Duration, what string, ok func() bool) {
	tb.Helper()
	if !poll(limit, ok) {
		tb.Fatalf("waited %v in vain: %s", limit, what)
	}
}
