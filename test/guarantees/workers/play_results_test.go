package workers

import (
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func succeeds(r *run) {
	r.order(3)
	w := r.start()
	a := w.next(1).send().send().sync()
	if a.failures != 0 || a.redelivered {
		r.Errorf("a new message has %d failures; redelivered: %v", a.failures, a.redelivered)
	}
	r.wantDepth(r.out, 0)
	a.do("return")
}

func failsUntilDead(r *run) {
	r.maxFailures(3)
	r.order(2)
	w := r.start()
	for i, step := range []string{"fail", "panic", "fail"} {
		a := w.next(1)
		if a.failures != i || a.redelivered != (i > 0) {
			r.Errorf("after %d failures the count is %d; redelivered: %v", i, a.failures, a.redelivered)
		}
		a.fail(step, "no-such-fruit")
	}
	w.awaitError("no-such-fruit")
	w.awaitOwnReport()
	r.awaitDeadLetter(r.rollbackReason(), "")
}

func keepsLastError(r *run) {
	r.maxFailures(2)
	r.order(2)
	w := r.start()
	for i, step := range []string{"fail", "panic"} {
		w.next(i+1).fail(step, "first-error")
		w.next(i+1).fail(step, "last-error")
		r.awaitDeadLetter(r.rollbackReason(), "last-error")
	}
}

func rejects(r *run) {
	r.maxFailures(0)
	r.order(2)
	w := r.start()
	w.next(1).fail("reject", "no-such-fruit")
	w.awaitError("no-such-fruit")
	r.awaitDeadLetter("rejected", "no-such-fruit")
}

func retriesLater(r *run) {
	r.order(2)
	w := r.start()
	for range 3 {
		w.next(1).fail("retry", "bank-is-down")
	}
	w.awaitError("bank-is-down")
	if why := cluster.CLI(r, r.site.Nodes[0].Admin, "", "queue", "why", r.in); !strings.Contains(why, "bank-is-down") {
		r.Fatalf("why does not name the error:\n%s", why)
	}
}

func endsItsTransaction(r *run) {
	r.order(3)
	w := r.start()
	a := w.next(1).send().do("commit").sync()
	r.wantDepth(r.out, 1)
	r.wantDepth(r.in, 2)
	a.do("return")

	a = w.next(2)
	a.fail("rollback")
	a.do("return")
	r.awaitDeadLetter(r.rollbackReason(), "rolled")

	w.next(3).send().do("commit").do("fail", "after-the-commit")
	w.awaitError("after-the-commit")
}

func sendsBack(r *run)      { sendsBackBy(r, "resend", r.in, 100) }
func sendsBackAlone(r *run) { sendsBackBy(r, "resend-alone", r.in) }

func sendsBackBy(r *run, step ...any) {
	r.orderLike(1, oncemq.Message{DuplicateID: "order-1"}, 0)
	w := r.start()
	for i := range 2 {
		a := w.next(1)
		a.sentBack = true
		a.do(step...).succeed()
		r.awaitDepth(r.out, i+1)
		if r.hasDepth(r.in, 0) {
			return // the final check reports the loss
		}
	}
	w.next(1).succeed()
}

// burst is how many messages a handler sends without waiting.
const burst = 100

func sendsWithoutWaiting(r *run) {
	r.maxFailures(2)
	r.order(2)
	w := r.start()
	post := func(a *attempt) *attempt {
		for range burst {
			a.do("post", r.out, a.newReceipt())
		}
		return a
	}
	post(w.next(1)).fail("fail", "once")
	post(w.next(1)).do("return")
}

func keepsOrder(group string) func(*run) {
	return func(r *run) {
		r.maxFailures(2)
		for _, prefetch := range []string{"prefetch=1", "prefetch=4"} {
			first := r.sent + 1
			r.orderLike(10, oncemq.Message{GroupID: group}, 0)
			w := r.start(prefetch)
			for order := first; order <= r.sent; order++ {
				if order%4 < 2 {
					w.next(order).fail("fail", "once")
				}
				w.next(order).succeed()
			}
			w.drain()
			w.stop()
		}
	}
}

func refusesLazyHandlers(r *run) {
	r.order(2)
	for _, kind := range r.client.lazyHandlers {
		r.start("handler=" + kind).wantRefusal("TypeError.*(generator|async|coroutine)")
	}
}

func refusesLateSends(r *run) {
	r.order(2)
	w := r.start()
	first := w.next(1)
	first.succeed()
	second := w.next(2).send()
	w.say("late", first.id, r.out, "late")
	w.await("the late send returns", func() bool { return w.late != "" })
	if w.late != "refused" {
		r.Errorf("the late send was %s", w.late)
	}
	second.do("return")
}
