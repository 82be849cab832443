//go:build !linux

package bench

import "time"

// preciseSleep returns at once, because on other systems the caller relies on Go's timers.
func preciseSleep(time.Duration) {}
