package oncemq

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/client/outlive"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// worker handles a pool's messages one at a time, or a batch at a time.
type worker struct {
	*pool
	session  *Session
	receiver *Receiver
	watching atomic.Pointer[watch] // set while its handler runs
	// committing has at most one commit, which runs beside the next handler; see commitAside.
	committing sync.WaitGroup
	// waiting has the parts of a batch that have yet to run. None is empty.
	waiting     [][]*Delivery
	isSearching bool // an error of this batch has been reported

	receiverFailures int // failed receivers since the last message
	hasAttached      bool
	lastBypassed     string // a reply address
	// leaveBy is when a worker that is shutting down stops waiting for the broker. It is zero until a handler sets it.
	leaveBy time.Time
}

const (
	// finishTimeout is how long a worker that is shutting down waits for the broker after its last handler.
	finishTimeout = 3 * time.Second
	// closeTimeout is how long it waits for its session to close. The closing continues in the background.
	closeTimeout = time.Second
	// recheckAfter is how long a redelivery waits for a handler that still runs and does not hang.
	recheckAfter = 500 * time.Millisecond
)

var errStillHandled = errors.New("oncemq: the handler of an earlier delivery of this message is still running")

// run works until ctx ends, and returns an error only if trying again cannot help.
func (w *worker) run(ctx context.Context) error {
	defer w.close(ctx)
	next := w.next
	if w.opts.batch.Size > 0 {
		next = w.nextBatch
	}
	for {
		err := w.attach(ctx)
		attached := err == nil
		for err == nil {
			err = next(ctx)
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
		pause(ctx, backoff(w.receiverFailures, w.opts.MaxBackoff))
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
	opts.handlers = w.opts.handlers
	opts.batch = client.Batch{Size: w.opts.batch.Size, Bytes: w.opts.batch.Bytes}
	if w.receiver, err = w.session.NewReceiver(ctx, w.address, &opts); err != nil {
		return err
	}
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
	return w.dispatch(ctx, d)
}

// dispatch handles d, unless it has to go back.
func (w *worker) dispatch(ctx context.Context, d *Delivery) error {
	if earlier := w.earlierHandler(d); earlier != nil {
		w.leaveTo(ctx, earlier, d)
		return nil
	}
	isStalled := d.replyTo != "" && w.callers.has(d.replyTo)
	if isStalled && !temporaryID.MatchString(d.replyTo) {
		w.bypass(ctx, d)
		return nil
	}
	if wait, reason := w.retries.remaining(d); wait > 0 {
		w.delay(ctx, d, wait, reason)
		return nil
	}
	return w.process(ctx, []*Delivery{d}, isStalled)
}

// earlierHandler returns the watch of a running handler that has an earlier delivery of d's message, or nil.
// One that has several messages does not count, because most of them are innocent.
func (w *worker) earlierHandler(d *Delivery) *watch {
	if d.Attempt() == 1 {
		return nil
	}
	for _, other := range w.workers {
		x := other.watching.Load()
		if x == nil || len(x.j.part) > 1 {
			continue
		}
		if x.j.d.inner.MessageKey() == d.inner.MessageKey() && x.j.d.Attempt() < d.Attempt() {
			return x
		}
	}
	return nil
}

// leaveTo returns d to its queue, because a message that hangs every handler would otherwise take them all. That counts
// a failure only if the earlier handler is to blame. One that has lost its message in a failover may be healthy.
func (w *worker) leaveTo(ctx context.Context, earlier *watch, d *Delivery) {
	if !earlier.takesBlame() {
		w.delay(ctx, d, recheckAfter, summary(errStillHandled))
		return
	}
	w.returnPrefetched() // so that they do not overtake this one
	w.returnWaiting(d)
	w.c.d.do(func() { d.inner.Settle(d.outcomeOf(errStillHandled)) })
	w.report(d, errStillHandled)
}

// bypass returns a stalled caller's request to its queue, and asks for those of other callers.
func (w *worker) bypass(ctx context.Context, d *Delivery) {
	w.returnPrefetched()
	if d.replyTo == w.lastBypassed { // as from an exclusive queue
		pause(ctx, minBackoff)
	}
	w.lastBypassed = d.replyTo
	ask := message.Map{{Key: amqp.AnnotationBypassCaller, Value: true}}
	w.c.d.do(func() { d.inner.Settle(&amqp.Modified{MessageAnnotations: ask}) })
}

// delay returns a message that has come too early. It waits in the broker if it may, where operators see the reason.
// Otherwise the worker holds it, but lets go before the queue's settle-timeout, which would count a failure.
func (w *worker) delay(ctx context.Context, d *Delivery, wait time.Duration, reason string) {
	w.returnWaiting(d)
	if d.inner.MayWait() {
		w.retries.forget(d)
		failure := amqp.Failure{Action: amqp.FailureRelease, Text: reason, Delay: wait}
		w.c.d.do(func() { d.inner.Settle(failure.Outcome()) })
		return
	}
	w.returnPrefetched()
	w.c.d.do(func() {
		if limit, known := w.receiver.inner.SettleTimeout(); !known {
			wait = min(wait, time.Second)
		} else if limit > 0 {
			wait = min(wait, limit/4)
		}
	})
	pause(ctx, wait)
	w.c.d.do(func() { d.inner.Settle(&amqp.Released{}) })
}

// process handles messages in a transaction, and finishes that. The request of a stalled caller is rejected instead.
func (w *worker) process(ctx context.Context, part []*Delivery, isStalled bool) error {
	tx, err := w.session.Begin(ctx)
	if err != nil {
		return err
	}
	j, d := newJob(ctx, tx, part, &w.opts), part[0]
	j.isLast = len(w.waiting) == 0
	began := time.Now()
	if isStalled {
		err = Reject(fmt.Errorf("oncemq: the caller reads no replies: %s stays full", d.replyTo))
	} else {
		err = w.endLongSearch(j, w.handle(ctx, j))
	}
	if err != nil && w.split(ctx, j, err) {
		return nil
	}
	quick := time.Since(began) < slowHandler
	if err = w.finish(ctx, j, err); err == nil {
		if quick && w.opts.Prefetch > 1 {
			w.c.d.do(func() { w.receiver.inner.SetPrefetch(w.opts.Prefetch) })
		}
		return nil
	}
	if received.IsMistake(err) {
		return err
	}
	w.report(d, err)
	if scope, _ := received.ScopeOf(err); scope == received.NoMessage && len(part) > 1 {
		pause(ctx, backoff(int(w.retries.inRow.Load()), time.Second)) // the released messages would come again at once
	} else if w.retries.isOutage() && namedDelay(err) == 0 {
		pause(ctx, min(outagePause, w.opts.MaxBackoff))
	}
	if j.hasClosedReceiver {
		return w.attach(ctx)
	}
	return nil
}

// handle runs the job's handler under a watch, and returns its error.
func (w *worker) handle(ctx context.Context, j *job) error {
	x := newWatch(w.c, j, w.report, w.noteHanging)
	x.returnWaiting = func() { w.returnWaiting(nil) }
	w.watching.Store(x)
	err := x.run(ctx, w.handler)
	w.watching.Store(nil)
	if x.hangs {
		w.hanging.Add(-1)
	}
	return err
}

// finish commits or rolls back a job whose handler returned result, and returns the error to report.
func (w *worker) finish(ctx context.Context, j *job, result error) error {
	w.committing.Wait()
	if result == nil && w.commitAside(ctx, j) {
		w.retries.noteProgress(j.d)
		return nil
	}
	graceCtx, cancel := outlive.Context(ctx, finishTimeout)
	defer cancel()
	began := time.Now()
	wantsMore := j.isLast && ctx.Err() == nil && !w.retries.isOutage() // or the next message could wait through a pause
	err := j.commit(graceCtx, result, wantsMore)
	if j.mayLeaveCaller() {
		w.callers.note(j.d.replyTo, j.replyError(err))
	}
	if err != nil && j.retriesLater(err) {
		w.retries.noteError(j.d, err, j.waitsInBroker(err))
	} else {
		w.retries.noteProgress(j.d)
	}
	if err != nil {
		w.returnPrefetched() // so that they do not overtake this one
		if scope, _ := received.ScopeOf(err); scope == received.NoMessage || len(j.part) > 1 {
			w.returnWaiting(nil)
		}
		w.returnWaiting(j.d)
		j.giveBack(graceCtx, err)
	}
	if ctx.Err() != nil {
		w.leaveBy = began.Add(finishTimeout)
	}
	return err
}

// commitAside starts the commit of a service's job, unless the worker must wait for that. The worker goes on meanwhile,
// because the inbox skips a message that comes again.
func (w *worker) commitAside(ctx context.Context, j *job) (hasStarted bool) {
	w.c.d.do(func() {
		if hasStarted = j.mayOverlap(); hasStarted && j.isLast {
			w.receiver.inner.AskAhead()
		}
	})
	if !hasStarted {
		return false
	}
	w.committing.Go(func() {
		ctx, cancel := outlive.Context(ctx, finishTimeout)
		defer cancel()
		if err := j.commit(ctx, nil, false); err != nil {
			j.giveBack(ctx, err)
			w.report(j.d, err)
		}
	})
	return true
}

// returnPrefetched gives the messages that wait for this worker back to their queue, and lowers its prefetch to 1.
func (w *worker) returnPrefetched() { w.c.d.do(w.receiver.inner.Shed) }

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
