package oncemq

import (
	"context"
	"maps"
	"math/rand/v2"
	"sync"
	"time"
)

// retries schedules the next attempts of messages whose errors were not their fault.
//
// Such a message goes back to the head of its queue at once. The worker that gets it next holds it until it is
// due. If workers paused instead, each in turn would take the same message and pause, and none would reach the
// others.
type retries struct {
	limit time.Duration // the longest pause

	mu      sync.Mutex
	pending map[[16]byte]retry
}

type retry struct {
	due      time.Time
	attempts int
}

const (
	minBackoff = 100 * time.Millisecond
	// maxRetries is the size at which pending is purged of messages that must have gone to other consumers.
	maxRetries = 4096
)

// backoff returns the pause after the given number of consecutive attempts, with jitter.
func (r *retries) backoff(attempts int) time.Duration {
	d := min(minBackoff<<min(attempts-1, 30), r.limit)
	return d - rand.N(d/4+1)
}

// schedule notes a failed attempt, and reports whether it was the message's first.
func (r *retries) schedule(d *Delivery) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if r.pending == nil {
		r.pending = make(map[[16]byte]retry)
	} else if len(r.pending) >= maxRetries {
		maps.DeleteFunc(r.pending, func(_ [16]byte, x retry) bool { return now.Sub(x.due) > r.limit })
	}
	key := d.inner.MessageKey()
	attempts := r.pending[key].attempts + 1
	r.pending[key] = retry{due: now.Add(r.backoff(attempts)), attempts: attempts}
	return attempts == 1
}

// remaining returns how long the message must still wait. It is not positive if the message is due.
func (r *retries) remaining(d *Delivery) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x, ok := r.pending[d.inner.MessageKey()]; ok {
		return time.Until(x.due)
	}
	return 0
}

func (r *retries) forget(d *Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pending, d.inner.MessageKey())
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
