package bubble_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

// With synctest.Test itself, this crashes the race detector.
func TestTimersMayBeDueInSeveralGoroutinesAtOnce(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	bubble.Test(t, func(*testing.T) {
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for range 10_000 {
					<-time.After(0)
				}
			})
		}
		all.Wait()
	})
	if after := runtime.GOMAXPROCS(0); after != before {
		t.Errorf("GOMAXPROCS is %d after the test, and was %d", after, before)
	}
}
