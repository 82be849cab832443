// Package throttle limits background transfers to a number of bytes per second. Backups, the scrub and the serving of
// checkpoints use it. It knows nothing about what is transferred.
package throttle

import (
	"context"
	"math"
	"time"

	"golang.org/x/time/rate"
)

// Burst is the most idle time for which a Limiter saves up credit.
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
	bucket.ReserveN(time.Now(), burst) // start without saved credit
	return Limiter{bucket}
}

// Wait blocks until the given number of bytes may pass, or returns the error of ctx. Unlike
// [rate.Limiter.WaitN], it accepts any amount, and does not fail before the deadline of ctx.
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
