package oncemq

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/client/outlive"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A service's worker can take a batch of messages. It runs that in parts, from left to right. Each part is one job,
// and a part of one message is treated as without batches. A part of several that fails is replaced by smaller ones,
// and is never rolled back at the broker, which would blame all of its messages.

// slowPart is how long a part may run before the parts behind it go back to their queue.
const slowPart = 2 * time.Second

// nextBatch is next for a worker that takes batches.
func (w *worker) nextBatch(ctx context.Context) error {
	batch, err := w.gather(ctx)
	if err != nil {
		return err
	}
	w.receiverFailures, w.isSearching = 0, false
	w.waiting = w.cut(batch)
	defer w.returnWaiting(nil)
	for len(w.waiting) > 0 && ctx.Err() == nil {
		if len(w.waiting[0]) == 1 {
			w.awaitEarlier(ctx, w.waiting[0][0])
		}
		if w.isStale() {
			break
		}
		part := w.waiting[0]
		w.waiting = w.waiting[1:]
		if len(part) == 1 {
			err = w.dispatch(ctx, part[0])
		} else {
			err = w.process(ctx, part, false)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// gather waits for a batch, which is empty if none of its messages is usable.
func (w *worker) gather(ctx context.Context) (batch []*Delivery, err error) {
	r, wait := w.receiver, w.opts.batch.Wait
	var taken []*client.Delivery
	var due time.Time // zero until there is a first message
	for ctx.Err() == nil {
		hasBegun, isDue := false, wait == 0 || !due.IsZero() && !time.Now().Before(due)
		w.c.d.do(func() {
			if limit, _ := r.inner.SettleTimeout(); limit > 0 {
				wait = min(wait, limit/4)
			}
			taken, hasBegun = r.inner.TakeBatch(isDue)
			err = publicError(r.inner.Err())
		})
		if taken != nil || err != nil {
			break
		}
		var recheck <-chan time.Time
		switch {
		case !hasBegun:
			due = time.Time{}
		case isDue:
			recheck = time.After(slowHandler) // in case a failover interrupts the drain
		default:
			due = cmp.Or(due, time.Now().Add(wait))
			recheck = time.After(time.Until(due))
		}
		select {
		case <-r.notify:
		case <-recheck:
		case <-ctx.Done():
		}
	}
	if taken == nil && err == nil {
		return nil, ctx.Err()
	}
	for _, x := range taken {
		if d := r.open(x, bytes.Clone(x.Payload)); d != nil { // a handler may change the body, and reread needs it
			batch = append(batch, d)
		}
	}
	return batch, err
}

// cut returns the first parts of a batch. A message that has had trouble gets one of its own.
func (w *worker) cut(batch []*Delivery) (parts [][]*Delivery) {
	room := 0 // in the last part, in bytes
	for _, d := range batch {
		wait, _ := w.retries.remaining(d)
		if d.hadTrouble || wait > 0 || w.earlierHandler(d) != nil {
			parts, room = append(parts, []*Delivery{d}), 0
			continue
		}
		if room <= 0 {
			parts, room = append(parts, nil), w.opts.batch.Bytes
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], d)
		room -= len(d.inner.Payload)
	}
	return parts
}

// awaitEarlier waits until the broker has confirmed what has become of the messages before d. It blames a crash on the
// oldest one that is unsettled.
func (w *worker) awaitEarlier(ctx context.Context, d *Delivery) {
	if !d.hadTrouble {
		return
	}
	w.committing.Wait()
	for ctx.Err() == nil {
		var op *client.Op
		if w.c.d.do(func() { op = d.inner.EarlierSettlement() }); op == nil {
			return
		}
		_ = w.c.d.await(ctx, func() *client.Op { return op }) // if it fails, the broker has that message back
	}
}

// isStale reports whether the waiting parts must go back, because they are old or could overtake a lost message.
func (w *worker) isStale() (isStale bool) {
	w.c.d.do(func() {
		for _, part := range w.waiting {
			isStale = isStale || slices.ContainsFunc(part, func(d *Delivery) bool { return !d.inner.Unsettled() })
		}
	})
	return isStale || w.isOld(w.waiting[0][0])
}

// isOld reports whether d has used up half of the queue's settle-timeout, whose end would count a failure.
func (w *worker) isOld(d *Delivery) bool {
	var limit time.Duration
	w.c.d.do(func() { limit, _ = w.receiver.inner.SettleTimeout() })
	return limit > 0 && time.Since(d.inner.Arrived) > limit/2
}

// endLongSearch returns the error of a job, changed so that its messages come again alone if they are too old to be
// split. If they were simply released, the search would begin again, for ever.
func (w *worker) endLongSearch(j *job, err error) error {
	scope, _ := received.ScopeOf(err)
	if err == nil || len(j.part) == 1 || scope != received.Unknown || received.IsMistake(err) || !w.isOld(j.d) {
		return err
	}
	text := "oncemq: the queue's settle-timeout leaves no time to split a batch that has failed: " + err.Error()
	return RetryLater(received.WithScope(received.EachMessage, errors.New(text)))
}

// split replaces a job that has failed with err by smaller parts, unless it is clear what becomes of its messages.
func (w *worker) split(ctx context.Context, j *job, err error) (isSplit bool) {
	scope, at := received.ScopeOf(err)
	isClear := scope == received.EachMessage || scope == received.NoMessage || received.IsMistake(err)
	if len(j.part) == 1 || isClear || j.hasClosedReceiver {
		return false
	}
	w.returnPrefetched()
	ending, cancel := outlive.Context(ctx, finishTimeout)
	defer cancel()
	_ = j.tx.Rollback(ending) // nothing has joined it
	part, half := j.part, (len(j.part)+1)/2
	smaller := [][]*Delivery{part[:at], part[at : at+1], part[at+1:]}
	if scope == received.Unknown {
		part = reread(part)
		smaller = [][]*Delivery{part[:half], part[half:]}
		if !w.isSearching && namedDelay(err) == 0 && ctx.Err() == nil {
			w.isSearching = true
			err = fmt.Errorf("a batch of %d has failed, and runs again in parts: %w", len(part), err)
			w.report(nil, RetryLater(err))
		}
	}
	w.waiting = slices.DeleteFunc(append(smaller, w.waiting...), isEmpty)
	return true
}

func isEmpty(part []*Delivery) bool { return len(part) == 0 }

// reread returns the deliveries as they were before a handler could change or use their messages.
func reread(part []*Delivery) (fresh []*Delivery) {
	for _, d := range part {
		d, _, _ = newDelivery(d.r, d.inner, bytes.Clone(d.inner.Payload)) // it has been decoded before
		fresh = append(fresh, d)
	}
	return fresh
}

// returnWaiting releases the waiting messages that must follow failed, or all of them if that is nil.
func (w *worker) returnWaiting(failed *Delivery) {
	if len(w.waiting) == 0 {
		return
	}
	w.returnPrefetched()
	w.c.d.do(func() {
		for i, part := range w.waiting {
			w.waiting[i] = nil
			for _, d := range part {
				if failed == nil || d.inner.MustFollow(failed.inner) {
					d.inner.Settle(&amqp.Released{})
				} else {
					w.waiting[i] = append(w.waiting[i], d)
				}
			}
		}
	})
	w.waiting = slices.DeleteFunc(w.waiting, isEmpty)
}
