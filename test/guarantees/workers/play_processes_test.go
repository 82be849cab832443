package workers

import (
	"slices"
	"syscall"
)

func runsThreads(r *run) {
	const threads = 4
	r.shuffled = true
	r.maxFailures(2)
	w := r.start("workers=4", "prefetch=1")
	r.awaitConsumers(threads)
	var running []*attempt
	w.await("all handlers run at once", func() bool {
		if len(w.waiting) > 0 {
			running = append(running, w.take().send())
		} else {
			r.order(1) // the last one may be in the buffer of a busy handler
		}
		return len(running) == threads
	})
	r.order(20)
	running[3].fail("fail", "once")
	running[2].succeed()
	running[1].fail("fail", "once")
	running[0].succeed()
}

func holdsUpNothing(r *run) {
	r.shuffled = true
	for _, prefetch := range []string{"prefetch=1", "prefetch=16"} {
		first := r.sent + 1
		r.order(10)
		busy := r.start(prefetch)
		busy.next(first).succeed()
		held := busy.next(first + 1)
		idle := r.start()
		for order := first + 2; order <= r.sent; order++ {
			a := idle.next(order)
			if a.redelivered && prefetch == "prefetch=1" {
				r.Errorf("order %d was sent to the busy worker", order)
			}
			a.succeed()
		}
		held.succeed()
		idle.drain()
		idle.stop()
		busy.stop()
	}
}

func passesBlockedMessage(r *run) {
	r.shuffled = true
	r.order(1)
	w := r.start("workers=2")
	for range 3 {
		w.next(1).fail("retry", "its-server-is-down")
	}
	r.order(20)
	w.await("the other orders are consumed", func() bool {
		if len(w.waiting) == 0 {
			return r.hasDepth(r.out, 20)
		}
		if a := w.take(); a.order == 1 {
			a.fail("retry", "its-server-is-down")
		} else {
			a.succeed()
		}
		return false
	})
}

// signalHandler sends a signal in the middle of a handler, waits until the worker has stopped, and returns that call.
func (r *run) signalHandler(sig syscall.Signal, prefetch string) *attempt {
	r.order(3)
	w := r.start(prefetch, "grace=120000")
	a := w.take().send().sync()
	w.signal(sig)
	w.awaitStopping()
	a.succeed()
	w.stop()
	if r.client.has(boundedStop) && len(w.attempts) > 1 {
		r.Error("the worker took another message after the signal")
	}
	return a
}

func stopsAtSIGTERM(r *run) {
	for _, prefetch := range []string{"prefetch=1", "prefetch=3"} {
		a := r.signalHandler(syscall.SIGTERM, prefetch)
		if !slices.Contains(a.outcomes, committed) {
			r.Errorf("the running handler's outcomes are %q", a.outcomes)
		}
		if a.redelivered && r.client.has(noBuffer) {
			r.Error("the first worker asked for another message after the signal")
		}
	}
}

func stopsAtSIGINT(r *run) { r.signalHandler(syscall.SIGINT, "prefetch=3") }

// killHandler kills the worker after a step of its first handler, whose order must become the only dead letter.
func (r *run) killHandler(step string) {
	r.shuffled = true
	r.order(3)
	w := r.start("prefetch=3")
	a := w.next(1).send().do(step)
	a.failed = true
	a.sync()
	w.signal(syscall.SIGKILL)
	w.awaitExit()
	r.start()
	r.awaitDeadLetter("max-failures", "")
}

func survivesSIGKILL(r *run) { r.killHandler("ping") }

func leavesOrphan(r *run) { r.killHandler("leave-child") }

func exitsInHandler(r *run) {
	r.shuffled = true
	r.maxFailures(2)
	r.order(2)
	w := r.start()
	w.next(1).fail("exit")
	w.awaitExit()
}

func endsThread(r *run) {
	r.maxFailures(2)
	r.order(2)
	w := r.start()
	a := w.next(1).send().do("end-thread")
	a.failed = r.client.ours // a stock client may ignore the interrupt
	w.await("the handler has ended", func() bool { return len(a.outcomes) > 0 })
	w.stop()
}

func runsChild(r *run) {
	r.order(2)
	w := r.start()
	w.next(1).send().do("run-child").succeed()
	w.next(2).succeed()
}
