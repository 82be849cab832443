package oncemq

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// retries schedules the next attempts of messages whose errors were not their fault.
//
// Such a message goes back to the head of its queue at once. The worker that gets it next holds it until it is
// due. If workers paused instead, each in turn would take the same message and pause, and none would reach the
// others. A message that waits in the broker is not listed here, so that an operator can retry it early.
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
	// fewGroups is how many serial groups in a row may begin to wait before a worker concludes that every message fails.
	fewGroups = 20
	// groupPause is its pause after each further one.
	// It does not grow, or a batch of failing groups would hold up the healthy ones for minutes.
	groupPause = 100 * time.Millisecond
)

// backoff returns the pause after the given number of consecutive attempts, with jitter.
func backoff(attempts int, limit time.Duration) time.Duration {
	if attempts < 1 {
		return 0
	}
	d := min(minBackoff<<min(attempts-1, 30), limit)
	return d - rand.N(d/4+1)
}

func (r *retries) backoff(attempts int) time.Duration { return backoff(attempts, r.limit) }

// schedule notes a failed attempt, and reports whether it was the message's first. A delay of 0 selects the back-off.
func (r *retries) schedule(d *Delivery, delay time.Duration) (first bool) {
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
	if d.inner.Has(amqp.TagSerial) {
		attempts = int(d.Attempt())
	}
	r.pending[key] = retry{due: now.Add(cmp.Or(delay, r.backoff(attempts))), attempts: attempts}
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
