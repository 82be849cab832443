package oncemq

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// retries plans the pauses after errors that count no failure.
//
// A message normally takes its pause along to the broker. It is not listed here then, so that an operator can retry it
// early. One that may not wait there, or whose refused commit has returned it, is at the head of its queue again at
// once. The worker that gets it next delays it until it is due. If workers paused instead, each in turn would take the
// same message and pause, and none would reach the others.
type retries struct {
	limit time.Duration // the longest pause
	inRow atomic.Int64  // such errors since a message last had another result

	mu      sync.Mutex
	pending map[[16]byte]retry
}

type retry struct {
	due      time.Time
	attempts int
	reason   string
}

const (
	minBackoff = 100 * time.Millisecond
	// maxRetries is the size at which pending is purged of messages that must have gone to other consumers.
	maxRetries = 4096
	// outageAfter is how many errors in a row the workers take before they conclude that every message meets one.
	outageAfter = 20
	// outagePause is a worker's pause after each further one, so that it does not race through the queue. It does not
	// grow, or a batch of failing messages would hold up the healthy ones for minutes.
	outagePause = 100 * time.Millisecond
)

// backoff returns the pause after the given number of consecutive attempts, with jitter.
func backoff(attempts int, limit time.Duration) time.Duration {
	if attempts < 1 {
		return 0
	}
	d := min(minBackoff<<min(attempts-1, 30), limit)
	return d - rand.N(d/4+1)
}

// noteProgress notes that d is consumed, or counts a failure.
func (r *retries) noteProgress(d *Delivery) {
	r.inRow.Store(0)
	r.forget(d)
}

// noteError notes an error that counts no failure, and plans the next attempt unless the broker does.
func (r *retries) noteError(d *Delivery, err error, waitsInBroker bool) {
	if namedDelay(err) == 0 {
		r.inRow.Add(1)
	}
	if waitsInBroker {
		r.forget(d)
		return
	}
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
	if d.inner.MayWait() { // its entry does not outlast a pause
		attempts = int(d.Attempt())
	}
	due := now.Add(cmp.Or(namedDelay(err), backoff(attempts, r.limit)))
	if refused, ok := errors.AsType[*TxError](err); ok && refused.Err != nil {
		err = refused.Err // the transaction's ID would crowd the cause out of the summary
	}
	r.pending[key] = retry{due: due, attempts: attempts, reason: summary(err)}
}

// isOutage reports whether every message seems to meet an error that counts no failure.
func (r *retries) isOutage() bool { return r.inRow.Load() > outageAfter }

// remaining returns how long the message must still wait, and why. The time is not positive if the message is due.
func (r *retries) remaining(d *Delivery) (wait time.Duration, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x, ok := r.pending[d.inner.MessageKey()]; ok {
		return time.Until(x.due), x.reason
	}
	return 0, ""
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
