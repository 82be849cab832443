package oncemq

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/client/outlive"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// worker handles a pool's messages one at a time.
type worker struct {
	*pool
	session  *Session
	receiver *Receiver
	watching atomic.Pointer[watch] // set while its handler runs
	// committing has at most one commit, which runs beside the next handler; see commitAside.
	committing sync.WaitGroup

	// receiverFailures counts failed receivers since the last message. blocked counts consecutive messages that
	// must be retried later, and blockedGroups those in serial groups.
	receiverFailures, blocked, blockedGroups int

	aside        atomic.Int32     // messages that an unordered pool holds until they are due
	piles        map[string]*pile // those of them that have a group, by its ID
	hasAttached  bool
	lastBypassed string // a reply address
	// leaveBy is when a worker that is shutting down stops waiting for the broker. It is zero until a handler sets it.
	leaveBy time.Time
}

const (
	// finishTimeout is how long a worker that is shutting down waits for the broker after its last handler.
	finishTimeout = 3 * time.Second
	// closeTimeout is how long it waits for its session to close. The closing continues in the background.
	closeTimeout = time.Second
)

// run works until ctx ends, and returns an error only if trying again cannot help.
func (w *worker) run(ctx context.Context) error {
	defer w.close(ctx)
	for {
		err := w.attach(ctx)
		attached := err == nil
		for err == nil {
			err = w.next(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case received.IsMistake(err):
			return err
		case attached && errors.Is(err, ErrClosed) && w.c.Addr() != "":
			continue // a handler may have closed its session; if the client is closed, attach reports that
		case w.isPermanent(err):
			return err
		}
		w.report(nil, RetryLater(err))
		w.receiverFailures++
		pause(ctx, w.retries.backoff(w.receiverFailures))
	}
}

// attach opens a new receiver, and a new session unless the current one still works.
func (w *worker) attach(ctx context.Context) (err error) {
	usable := false
	w.c.d.do(func() {
		if w.receiver != nil {
			w.receiver.inner.Close()
		}
		usable = w.session != nil && w.session.inner.Err() == nil
	})
	if !usable {
		var session SessionOptions
		if w.opts.forService && w.opts.Workers == 1 {
			// After a crash, the next run would pass the message that the broker reserves for a resume.
			session.OnFailover = Rollback
		}
		if w.session, err = w.c.OpenSession(ctx, &session); err != nil {
			return err
		}
		w.session.worker = true
	}
	opts := ReceiverOptions{Prefetch: w.opts.Prefetch, Selector: w.opts.Selector, Subscription: w.opts.Subscription}
	isNamed := opts.Subscription != nil && opts.Subscription.Name != ""
	opts.refusesTopic = !isNamed && (!w.opts.NotDurable || w.opts.Workers > 1)
	if w.receiver, err = w.session.NewReceiver(ctx, w.address, &opts); err != nil {
		return err
	}
	clear(w.piles) // their messages have returned with the previous receiver
	if !w.hasAttached {
		w.hasAttached = true
		w.noteAttached()
	}
	return nil
}

// isPermanent reports whether a new session or receiver would fail with err again. Until the first receiver has
// attached, a refusal is more likely a mistake in the program than a passing condition.
func (w *worker) isPermanent(err error) bool {
	closed := false
	w.c.d.do(func() { closed = w.c.d.machine.IsClosed() })
	refusal, refused := errors.AsType[*Error](err)
	started := w.attached.Load() > 0
	switch {
	case closed, errors.Is(err, ErrClosed):
		return true
	case !refused:
		return !started && !errors.Is(err, context.DeadlineExceeded)
	}
	condition := message.Symbol(refusal.Condition)
	return condition != amqp.ErrCondResourceLimitExceeded &&
		(!started || condition == amqp.ErrCondUnauthorizedAccess || !amqp.Environmental(condition))
}

// next receives one message and deals with it. It returns an error if the receiver or session cannot go on.
func (w *worker) next(ctx context.Context) error {
	d, err := w.receiver.Receive(ctx)
	if err != nil {
		return err
	}
	w.receiverFailures = 0
	if w.followPile(ctx, d) || w.leaveToEarlier(ctx, d) {
		return nil
	}
	isStalled := d.replyTo != "" && w.callers.has(d.replyTo)
	if isStalled && !temporaryID.MatchString(d.replyTo) {
		w.bypass(ctx, d)
		return nil
	}
	if wait := w.retries.remaining(d); wait > 0 {
		w.hold(ctx, d, wait)
		return nil
	}
	tx, err := w.session.Begin(ctx)
	if err != nil {
		return err
	}
	j := newJob(ctx, tx, d, &w.opts)
	began := time.Now()
	if isStalled {
		err = Reject(fmt.Errorf("oncemq: the caller reads no replies: %s stays full", d.replyTo))
	} else {
		err = w.supervise(ctx, j)
	}
	quick := time.Since(began) < slowHandler
	if err = w.finish(ctx, j, err); err == nil {
		w.noteProgress(d)
		if quick && w.opts.Prefetch > 1 && len(w.piles) == 0 {
			w.c.d.do(func() { w.receiver.inner.SetPrefetch(w.opts.Prefetch) })
		}
		return nil
	}
	if received.IsMistake(err) {
		return err
	}
	w.report(d, err)
	if j.brake > 0 {
		pause(ctx, j.brake)
	}
	return nil
}

// finish commits or rolls back a job whose handler returned result, and returns the error to report.
func (w *worker) finish(ctx context.Context, j *job, result error) error {
	w.committing.Wait()
	if result == nil && w.commitAside(ctx, j) {
		return nil
	}
	graceCtx, cancel := outlive.Context(ctx, finishTimeout)
	defer cancel()
	began := time.Now()
	err := j.commit(graceCtx, result, ctx.Err() == nil)
	w.noteReply(j.d, err)
	if err != nil {
		w.returnPrefetched() // so that they do not overtake this one
		if j.retriesLater(err) {
			j.brake = w.planRetry(j, err)
		} else {
			w.noteProgress(j.d)
		}
		j.giveBack(graceCtx, err)
	}
	if ctx.Err() != nil {
		w.leaveBy = began.Add(finishTimeout)
	}
	return err
}

// returnPrefetched gives the messages that wait for this worker back to their queue, and lowers its prefetch to 1.
func (w *worker) returnPrefetched() { w.c.d.do(w.receiver.inner.Shed) }

func (w *worker) noteProgress(d *Delivery) {
	w.retries.forget(d)
	w.blocked = 0
	w.blockedGroups = 0
}

// planRetry schedules the next attempt after an error that is not the message's fault, unless the broker does. It
// returns the pause that keeps the worker from running through the whole queue while every message fails.
func (w *worker) planRetry(j *job, err error) (brake time.Duration) {
	named := namedDelay(err)
	isFirst := j.d.Attempt() == 1
	if j.waitsInBroker(err) {
		w.retries.forget(j.d)
	} else {
		isFirst = w.retries.schedule(j.d, named)
	}
	switch {
	case !isFirst, named > 0:
		return 0
	case j.d.inner.Has(amqp.TagSerial):
		w.blockedGroups++
		if w.blockedGroups <= fewGroups {
			return 0
		}
		return min(groupPause, w.retries.limit)
	}
	w.blocked++
	return w.retries.backoff(w.blocked - 1)
}

// hold keeps a message that is not yet due for its next attempt, and then releases it. It lets go before the queue's
// settle-timeout, which would count a failure. A message of a serial group waits in the broker instead.
func (w *worker) hold(ctx context.Context, d *Delivery, wait time.Duration) {
	if d.inner.Has(amqp.TagSerial) {
		w.postpone(d, wait, "")
		return
	}
	w.c.d.do(func() {
		w.receiver.inner.Shed()
		if limit, known := w.receiver.inner.SettleTimeout(); !known {
			wait = min(wait, time.Second)
		} else if limit > 0 {
			wait = min(wait, limit/4)
		}
	})
	if w.unordered && w.aside.Load() < maxAside {
		w.setAside(d, wait)
		return
	}
	pause(ctx, wait)
	w.c.d.do(func() { d.inner.Settle(&amqp.Released{}) })
}

// postpone returns a message, which then waits in the broker. An operator sees the reason.
func (w *worker) postpone(d *Delivery, wait time.Duration, reason string) {
	w.retries.forget(d)
	failure := amqp.Failure{Action: amqp.FailureRelease, Text: reason, Delay: wait}
	w.c.d.do(func() { d.inner.Settle(failure.Outcome()) })
}

// close ends the session, which returns the messages that the worker still holds.
func (w *worker) close(ctx context.Context) {
	w.committing.Wait()
	if w.session == nil {
		return
	}
	wait := closeTimeout
	if w.c.Addr() == "" {
		wait = 0
	} else if !w.leaveBy.IsZero() {
		wait = min(wait, time.Until(w.leaveBy))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait)
	defer cancel()
	_ = w.session.Close(ctx) // it fails only by running out of time, and then goes on in the background
}
