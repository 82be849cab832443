// Package throttle limits background transfers to a number of bytes per second. Backups, the scrub and the serving of
// checkpoints use it. It knows nothing about what is transferred.
package throttle

import (
	"context"
	"math"
	"time"

	"golang.org/x/time/rate"
)

// Burst is the longest idle time that a Limiter lets its callers make up for.
const Burst = 50 * time.Millisecond

// Limiter lets bytes pass at a rate, for all its callers together. It is safe for concurrent use.
type Limiter struct{ bucket *rate.Limiter }

// New returns a Limiter. A rate of 0 or less means no limit.
func New(bytesPerSecond float64) Limiter {
	if bytesPerSecond <= 0 {
		return Limiter{rate.NewLimiter(rate.Inf, math.MaxInt32)}
	}
	burst := int(min(max(1, bytesPerSecond*Burst.Seconds()), math.MaxInt32))
	bucket := rate.NewLimiter(rate.Limit(bytesPerSecond), burst)
	bucket.ReserveN(time.Now(), burst) // there has been no idle time yet
	return Limiter{bucket}
}

// Wait returns when so many bytes may pass, or with ctx's error. Unlike [rate.Limiter.WaitN], it takes any amount, and
// does not fail ahead of ctx's deadline.
func (l Limiter) Wait(ctx context.Context, bytes int) error {
	now := time.Now()
	var delay time.Duration
	for left := bytes; left > 0; left -= l.bucket.Burst() {
		delay = l.bucket.ReserveN(now, min(left, l.bucket.Burst())).DelayFrom(now)
	}
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
