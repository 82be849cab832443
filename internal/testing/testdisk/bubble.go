package testdisk

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

// InSimulatedTime runs a test of code that uses Pebble in a synctest bubble, where waiting takes no real time.
func InSimulatedTime(t *testing.T, test func(t *testing.T)) {
	start := time.Now()
	bubble.Test(t, func(t *testing.T) {
		// A bubble's clock starts in the year 2000, but Pebble counts from the start of the process.
		time.Sleep(time.Until(start.Round(0)) + time.Hour)
		test(t)
	})
}

// Advance waits for d of simulated time, which takes no real time. Call it only within InSimulatedTime.
func Advance(d time.Duration) { time.Sleep(d) }
