//go:build !linux

package bench

import "time"

// doze ends at once: elsewhere timers are exact.
func doze(time.Duration) {}
