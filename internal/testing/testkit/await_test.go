package testkit

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestEventuallyWaitsNoLongerThanPatience(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for after, want := range map[time.Duration]bool{0: true, Patience - time.Second: true, 2 * Patience: false} {
			began := time.Now()
			got := Eventually(func() bool { return time.Since(began) >= after })
			if took := time.Since(began); got != want || took > min(after, Patience)+maxPollPause {
				t.Errorf("a condition that holds after %v: got %v after %v", after, got, took)
			}
		}
	})
}
