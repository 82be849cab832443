package throttle

import (
	"context"
	"time"
)

// Pause waits for d, or until ctx ends. It reports whether ctx is still active.
func Pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(max(d, 0))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
