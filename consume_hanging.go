package oncemq

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

const (
	// hangsAfter is how long a handler may go on after its time is up before it counts as hanging.
	hangsAfter = 2 * time.Second
	// recheckAfter is how long a redelivery waits for a handler that still runs and does not hang.
	recheckAfter = 500 * time.Millisecond
)

var errStillHandled = errors.New("oncemq: the handler of an earlier delivery of this message is still running")

// leaveToEarlier reports whether a handler still runs for an earlier delivery of d's message. If so, it returns d to
// its queue, because a message that hangs every handler would otherwise take them all.
//
// That counts a failure only once the handler hangs. One that has lost its message in a failover may be healthy.
func (w *worker) leaveToEarlier(ctx context.Context, d *Delivery) bool {
	earlier := w.earlierHandler(d)
	if earlier == nil {
		return false
	}
	switch {
	case earlier.hangs.Load():
		w.c.d.do(func() {
			w.receiver.inner.Shed() // so that buffered messages do not overtake this one
			d.inner.Settle(d.outcomeOf(errStillHandled))
		})
		w.report(d, errStillHandled)
	case d.inner.Has(amqp.TagSerial | amqp.TagUnordered):
		w.postpone(d, recheckAfter, summary(errStillHandled))
	default: // in a sticky group or an exclusive queue, later messages would pass one that waits in the broker
		w.hold(ctx, d, recheckAfter)
	}
	return true
}

// earlierHandler returns the watch of a running handler that has an earlier delivery of d's message, or nil.
func (p *pool) earlierHandler(d *Delivery) *watch {
	if d.Attempt() == 1 {
		return nil
	}
	for _, w := range p.workers {
		x := w.watching.Load()
		if x != nil && x.j.d.inner.MessageKey() == d.inner.MessageKey() && x.j.d.Attempt() < d.Attempt() {
			return x
		}
	}
	return nil
}

// checkHanging notes that the handler hangs, and reports when that leaves no worker for other messages.
func (x *watch) checkHanging() {
	if x.hangs.Load() {
		return
	}
	detached := false
	x.w.c.d.do(func() { detached = x.w.receiver.inner.Err() != nil })
	elapsed := time.Since(x.began)
	// The policy may be newer than the receiver, and a failover hides the detach, so neither sign is enough.
	isTakenBack := detached || x.settleTimeout > 0 && elapsed > x.settleTimeout
	if isTakenBack && !x.w.opts.forService || x.limit > 0 && elapsed > x.limit {
		x.overdue += x.interval
	}
	if x.overdue < hangsAfter {
		return
	}
	x.hangs.Store(true)
	if x.w.hanging.Add(1) == int64(len(x.w.workers)) {
		x.w.report(nil, fmt.Errorf("oncemq: all handlers hang (%d), so no message is handled until one returns",
			len(x.w.workers)))
	}
}

// end notes that the handler has returned.
func (x *watch) end() {
	x.w.watching.Store(nil)
	if x.hangs.Load() {
		x.w.hanging.Add(-1)
	}
}
