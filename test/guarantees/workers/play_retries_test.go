package workers

import (
	"fmt"
	"math"
	"time"

	"github.com/oncemq/oncemq"
)

// retriesAfter leaves one order waiting for longer than any test runs.
func retriesAfter(r *run) {
	r.order(1)
	w := r.start()
	w.next(1).fail("retry-after", -5)
	w.waitsAsTold(1).succeed()
	w.passesPostponedOrder()
}

// waitsAsTold names a time for an order, and returns its next attempt.
func (w *worker) waitsAsTold(order int) *attempt {
	const delay, clockError = 400 * time.Millisecond, 50 * time.Millisecond
	a := w.next(order)
	began := time.Now()
	a.fail("retry-after", delay.Milliseconds())
	a = w.next(order)
	if waited := time.Since(began); waited < delay-clockError {
		w.r.Errorf("the order came back after %v, want %v", waited, delay)
	}
	return a
}

func (w *worker) passesPostponedOrder() {
	w.r.order(2)
	w.r.staying++
	w.next(w.r.sent-1).fail("retry-after", math.MaxInt64/int64(time.Millisecond))
	w.next(w.r.sent).succeed()
	w.await("the order waits in the broker", func() bool { return w.r.queue(w.r.in).Delayed == 1 })
	w.r.delayed = []string{fmt.Sprint(w.r.sent - 1)}
}

// serialOrders sends one order for each of that many serial groups. One failure makes a dead letter.
func (r *run) serialOrders(groups int) {
	r.shuffled = true
	r.policy(r.in, settings{"groups": "serial", "max-failures": 1})
	for group := range groups {
		r.orderLike(1, oncemq.Message{GroupID: fmt.Sprint("customer-", group)}, 0)
	}
}

func passesWaitingGroups(r *run) { r.passGroups(3, "retry", "bank-is-down") }

func passesGroupWithMissingTarget(r *run) {
	r.policy(r.out+"_missing", settings{"auto-create": false})
	r.passGroups(1, "send", r.out+"_missing", "lost")
}

// passGroups fails the first groups with a step, until a single worker has consumed all orders of two others.
func (r *run) passGroups(failing int, step ...any) {
	const healthy, rounds = 2, 3
	groups := failing + healthy
	for range rounds {
		r.serialOrders(groups)
	}
	w := r.start("prefetch=4")
	tries := map[int]int{}
	done := make([]int, groups)
	for consumed := 0; consumed < groups*rounds; {
		a := w.take()
		group, round := (a.order-1)%groups, (a.order-1)/groups
		if round != done[group] {
			r.Fatalf("order %d is out of its group's order", a.order)
		}
		if group < failing && consumed < healthy*rounds {
			a.fail(step...)
			a.do("return")
			tries[a.order]++
			if tries[a.order] > 20 { // that takes over a minute
				r.Fatal("the failing groups hold up the others")
			}
			continue
		}
		a.succeed()
		done[group]++
		consumed++
	}
}

func slowsDownWhileAllFail(r *run) {
	const groups, leastPause = 25, 90 * time.Millisecond
	r.serialOrders(groups)
	w := r.start("prefetch=1")
	pauses := 0
	a := w.take()
	for seen := map[int]bool{a.order: true}; len(seen) < groups; seen[a.order] = true {
		began := time.Now()
		a.fail("retry", "bank-is-down")
		a = w.take()
		if time.Since(began) >= leastPause {
			pauses++
		}
	}
	a.succeed()
	if pauses < 3 {
		r.Errorf("the worker has paused only %d times", pauses)
	}
}

// passesStuckConsumer sends each order while the free consumer holds none. In turns, the stuck one would get half.
func passesStuckConsumer(r *run) {
	w := r.start("workers=2", "prefetch=10")
	r.awaitConsumers(2)
	r.serialOrders(1)
	stuck := w.next(1).send().sync()
	for customer := range 6 {
		r.orderLike(1, oncemq.Message{GroupID: fmt.Sprint("other-", customer)}, 0)
		w.next(r.sent).succeed()
		r.awaitDepth(r.in, 1)
	}
	stuck.succeed()
}

// sharesTimeWithRetries has a retry due whenever the worker is free. In the order of the queue, it would get no other.
func sharesTimeWithRetries(r *run) {
	const failing, healthy, mostFailures = 3, 20, 200
	r.serialOrders(failing + healthy)
	r.policy(r.in, settings{"groups": "serial", "max-failures": 0, "redelivery-delay": 1})
	w := r.start("prefetch=1")
	failures := 0
	for done := 0; done < healthy; {
		a := w.take()
		if a.order > failing {
			a.succeed()
			done++
			continue
		}
		a.do("block", 20).fail("fail", "bank-is-down")
		failures++
		if failures > mostFailures {
			r.Fatalf("after %d failures, only %d other orders are done", failures, done)
		}
	}
	if failures <= failing {
		r.Error("no retry got a turn while first attempts waited")
	}
}
