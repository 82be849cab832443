package oncemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// PanicError is the error of a handler that panicked.
type PanicError struct {
	// Value is what was passed to panic.
	Value any
	// Stack is the handler's stack trace at that moment.
	Stack []byte
}

// Error returns the panic's value, without the stack.
func (e *PanicError) Error() string { return fmt.Sprintf("oncemq: the handler panicked: %v", e.Value) }

const (
	// slowHandler is how often a running handler is checked. At the first check, its worker releases its
	// prefetched messages.
	slowHandler = 250 * time.Millisecond
	// starvedAfter is how long a handler may wait for credit before that is reported.
	starvedAfter = time.Second
	// lostAfter is how long a handler may go on without its message before that is reported.
	lostAfter = time.Second
	// settleMargin is how long before the settle-timeout a wait for credit is ended.
	settleMargin = 2 * time.Second
	// overdueAfter is how long a handler may ignore its time-out before it loses its message.
	overdueAfter = 5 * time.Second
	// hangsAfter is how long a handler may go on after its time is up before it counts as hanging.
	hangsAfter = 2 * time.Second
)

var (
	errShutdown = RetryLater(errors.New("oncemq: the shutdown grace is over"))
	errGoexit   = errors.New("oncemq: the handler called runtime.Goexit")
)

// watch monitors a running handler.
type watch struct {
	c      *Client
	j      *job
	report func(*Delivery, error)
	onHang func()
	cancel context.CancelCauseFunc
	// returnWaiting releases the later parts of the job's batch.
	returnWaiting func()

	began    time.Time
	limit    time.Duration // 0 if there is none
	interval time.Duration
	// settleTimeout is the queue's, or 0 if it has none.
	settleTimeout time.Duration
	// starved is how long the handler has been waiting for credit.
	starved                  time.Duration
	starvedReported, revoked bool
	// lost is how long the handler has gone on since the broker took its message back.
	lost time.Duration
	// overdue is how long it has gone on since its time was up.
	overdue time.Duration
	hangs   bool
	// blameFrom is the time since began from which a redelivery counts a failure, or 0 if none does. Each one that
	// counts moves it blameEvery ahead. Other workers use both.
	blameFrom  atomic.Int64
	blameEvery time.Duration
}

func newWatch(c *Client, j *job, report func(*Delivery, error), onHang func()) *watch {
	x := &watch{c: c, j: j, report: report, onHang: onHang, began: time.Now(), interval: slowHandler}
	c.d.do(func() {
		limits := c.d.machine.TxLimits()
		x.limit = cmp.Or(j.opts.HandlerTimeout, limits.Total)
		if limits.Idle > 0 {
			x.interval = min(x.interval, limits.Idle/4, limits.Total/4)
		}
		if x.settleTimeout, _ = j.d.r.inner.SettleTimeout(); x.settleTimeout > 0 {
			x.interval = min(x.interval, x.settleTimeout/8)
		}
	})
	return x
}

// run calls the handler and returns its error. Meanwhile it keeps the transaction alive, and ends the handler's context
// when there is a reason to.
func (x *watch) run(ctx context.Context, handler Handler) error {
	handling, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	x.cancel = cancel
	if x.j.opts.HandlerTimeout > 0 {
		var stop context.CancelFunc
		handling, stop = context.WithTimeoutCause(handling, x.limit, x.timeout())
		defer stop()
	}
	done := make(chan error, 1)
	go x.call(handling, handler, done)
	tick := time.NewTicker(x.interval)
	defer tick.Stop()
	var graceOver <-chan time.Time
	for shutdown := ctx.Done(); ; {
		select {
		case err := <-done:
			return x.explain(ctx, handling, err)
		case <-shutdown:
			shutdown, graceOver = nil, time.After(x.j.opts.ShutdownGrace)
			x.c.d.do(x.j.d.r.inner.Shed)
			x.returnWaiting()
		case <-graceOver:
			cancel(errShutdown)
		case err := <-x.j.overrun:
			x.takeAway(err)
		case <-x.j.d.r.notify:
			x.checkDoomed()
		case <-tick.C:
			x.checkDoomed()
			x.reportLoss()
			x.keepAlive(handling)
			x.checkWaiting()
			x.checkLimit()
			x.checkHanging()
		}
	}
}

// call runs the handler, and sends its error to done however it ends.
func (x *watch) call(ctx context.Context, handler Handler, done chan<- error) {
	err := errGoexit
	defer func() {
		if v := recover(); v != nil {
			err = &PanicError{Value: v, Stack: debug.Stack()}
		}
		done <- err
	}()
	if err = handler(ctx, x.j.tx, x.j.d); err != nil {
		// The methods of a nil pointer in an error interface can panic. Here that counts as the handler's panic.
		_, _ = err.Error(), errors.Is(err, errGoexit)
	}
}

func (x *watch) timeout() error {
	return fmt.Errorf("oncemq: the handler did not finish within %v: %w", x.limit, context.DeadlineExceeded)
}

// checkDoomed ends the handler's context if its work can no longer be committed.
func (x *watch) checkDoomed() {
	if x.j.opts.forService {
		return
	}
	var cause error
	x.c.d.do(func() {
		if tx := x.j.tx.inner; !tx.EndRequested() {
			cause = cmp.Or(x.j.d.inner.Lost(), publicError(tx.Doomed()))
		}
	})
	if cause != nil {
		x.cancel(cause)
	}
}

// reportLoss reports once that the handler goes on without its message, because it may never return. A handler that
// heeds its context returns first, and only its error is reported.
func (x *watch) reportLoss() {
	var cause error
	x.c.d.do(func() {
		if !x.j.tx.inner.EndRequested() {
			cause = x.j.d.inner.Lost()
		}
	})
	if cause == nil || x.lost >= lostAfter {
		return
	}
	x.lost += x.interval
	if x.lost >= lostAfter {
		x.report(x.j.d, fmt.Errorf("%w; the handler is still running", cause))
	}
}

// keepAlive restarts the transaction's idle time-out, lets other workers have the prefetched messages, and
// reports a wait for credit. It ends such a wait before the queue's settle-timeout, which would count a
// failure.
func (x *watch) keepAlive(handling context.Context) {
	var address string
	var starved bool
	x.c.d.do(func() {
		x.j.tx.inner.KeepAlive()
		if time.Since(x.j.askedAt) >= x.interval {
			x.j.d.r.inner.Shed()
		}
		address, starved = x.j.tx.s.inner.Starved()
	})
	if handling.Err() != nil {
		return // explain needs to know what the handler was doing when its context ended
	}
	x.starved += x.interval
	if !starved {
		x.starved = 0
	}
	if x.starved >= replyWait && x.j.mayLeaveCaller() && x.j.isReplyHeld() {
		x.cancel(RetryLater(errFull(x.j.d.replyTo)))
		return
	}
	giveUp := x.settleTimeout - min(x.settleTimeout/2, settleMargin)
	if x.starved > x.interval && x.settleTimeout > 0 && time.Since(x.began) >= giveUp {
		x.cancel(RetryLater(fmt.Errorf(
			"oncemq: cannot send to %q before the settle-timeout: the address or the broker is full", address)))
		return
	}
	if x.starved >= starvedAfter && !x.starvedReported {
		x.starvedReported = true
		x.report(x.j.d, RetryLater(fmt.Errorf(
			"oncemq: the handler is still running, and waits to send to %q: the address or the broker is full", address)))
	}
}

// checkWaiting lets other workers have the messages behind a slow part, before the queue's settle-timeout.
func (x *watch) checkWaiting() {
	if time.Since(x.began) >= slowPart || x.settleTimeout > 0 && time.Since(x.j.d.inner.Arrived) > x.settleTimeout/2 {
		x.returnWaiting()
	}
}

// checkLimit enforces the handler time-out. It takes the message from a handler that ignores its context, which would
// otherwise hold it for ever.
func (x *watch) checkLimit() {
	elapsed := time.Since(x.began)
	if x.limit == 0 || x.revoked || elapsed+x.interval < x.limit {
		return
	}
	if x.j.opts.HandlerTimeout == 0 {
		x.cancel(x.timeout()) // slightly early, so that the handler notices before the broker rolls back
	}
	if elapsed >= x.limit+overdueAfter {
		x.revoke(x.timeout())
	}
}

// revoke returns the message of a handler that is still running, unless that has ended its transaction.
func (x *watch) revoke(cause error) {
	err := fmt.Errorf("%w; it is still running, and its message goes back to the queue", cause)
	x.returnWaiting()
	x.c.d.do(func() {
		if x.revoked = !x.j.tx.inner.EndRequested(); x.revoked {
			x.j.tx.inner.Abort(err)
			x.j.returnOthers(err)
			x.j.d.inner.Settle(x.j.d.outcomeOf(err))
		}
	})
	if x.revoked {
		x.report(x.j.d, err)
	}
}

// takeAway enforces a service's time limit. It also closes the receiver, which could otherwise keep an exclusive queue
// or, below feature level 12, its groups.
func (x *watch) takeAway(cause error) {
	if !IsRetryLater(cause) {
		x.blameEvery = time.Since(x.began)
		x.blameFrom.Store(int64(2 * x.blameEvery))
	}
	x.revoke(cause)
	x.c.d.do(x.j.d.r.inner.Close)
	x.j.hasClosedReceiver = true
	x.noteHanging()
}

// checkHanging notes that the handler hangs, once it has outlasted its time by hangsAfter.
func (x *watch) checkHanging() {
	detached := false
	x.c.d.do(func() { detached = x.j.d.r.inner.Err() != nil })
	elapsed := time.Since(x.began)
	// The policy may be newer than the receiver, and a failover hides the detach, so neither sign is enough.
	isTakenBack := detached || x.settleTimeout > 0 && elapsed > x.settleTimeout
	if isTakenBack && !x.j.opts.forService || x.limit > 0 && elapsed > x.limit {
		x.overdue += x.interval
	}
	if x.overdue >= hangsAfter && !x.j.hasClosedReceiver {
		x.blameFrom.Store(int64(elapsed))
		x.noteHanging()
	}
}

// takesBlame reports whether a redelivery of the message counts a failure. In a service, one does for each further time
// limit that the handler outlasts. Otherwise a single slow call would use up all attempts that have no pause.
func (x *watch) takesBlame() bool {
	from, elapsed := x.blameFrom.Load(), time.Since(x.began)
	if from == 0 || int64(elapsed) < from {
		return false
	}
	x.blameFrom.Store(int64(elapsed + x.blameEvery))
	return true
}

func (x *watch) noteHanging() {
	if !x.hangs {
		x.hangs = true
		x.onHang()
	}
}

// explain adds to a handler's error why its context ended, and marks the error if it is not the message's fault. ctx is
// the pool's context and handling is the handler's.
func (x *watch) explain(ctx, handling context.Context, err error) error {
	if _, panicked := errors.AsType[*PanicError](err); err == nil || panicked || errors.Is(err, ErrRejected) {
		return err
	}
	if cause := context.Cause(handling); cause != nil {
		if IsRetryLater(cause) {
			return RetryLater(withCause(err, cause))
		}
		if !errors.Is(cause, context.DeadlineExceeded) {
			return withCause(err, cause) // such as a transaction that is too large
		}
		if excused := x.j.tx.s.excuse(err); IsRetryLater(excused) {
			return excused
		}
		if x.starved > x.interval || x.c.Addr() == "" {
			return RetryLater(withCause(err, cause))
		}
		return withCause(err, cause) // the handler was too slow
	}
	timedOut := errors.Is(err, context.DeadlineExceeded)
	interrupted := ctx.Err() != nil && errors.Is(err, ctx.Err())
	if interrupted || (timedOut && x.c.Addr() == "") {
		return RetryLater(err)
	}
	return x.j.tx.s.judge(err, x.j.d.replyTo)
}

func withCause(err, cause error) error {
	if errors.Is(err, cause) {
		return err
	}
	if errors.Is(cause, err) {
		return cause
	}
	return fmt.Errorf("%w: %w", cause, err)
}
